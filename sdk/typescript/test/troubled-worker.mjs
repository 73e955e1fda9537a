// A worker with handlers that endanger their process. A byte on stdin releases those that wait.

import { once } from "node:events";
import { readSync } from "node:fs";
import { Worker } from "@reparto/sdk/node";

const block = () => void readSync(0, Buffer.alloc(1));
process.on("SIGUSR2", () => void Promise.reject(new Error("not from a handler")));

await new Worker(JSON.parse(process.argv[2]))
  .task("ping", () => "pong")
  .task("float", () => new Promise(() => setTimeout(() => Promise.reject(new Error("secret")))))
  .task("floatLater", () => void setTimeout(() => Promise.reject(new Error("secret"))))
  .task("block", block)
  .task("blockLater", () => new Promise(setImmediate).then(block))
  .task("wait", async () => {
    console.log("waiting");
    await once(process.stdin, "data");
  })
  .run({ signals: true });
