// node worker.mjs [BALANCER]

import { Worker } from "@reparto/sdk/node";
import { offerStories } from "./tasks.mjs";

await offerStories(new Worker({ balancer: process.argv[2] })).run({ signals: true });
