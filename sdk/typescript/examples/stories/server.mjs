// node server.mjs [BALANCER [PORT]]

import { createClient } from "@reparto/sdk/node";
import { createApp } from "./app.mjs";

const [balancer, port = 5600] = process.argv.slice(2);
const server = createApp(createClient({ balancer }));
server.listen(Number(port), "127.0.0.1", () => console.log(`open http://127.0.0.1:${server.address().port}`));
