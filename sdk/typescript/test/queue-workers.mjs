// node queue-workers.mjs OPTIONS
// Runs 12 workers in one process, each for its own queue, and stops the first worker. It then prints how many
// threads the process has started, and how many SIGTERM listeners it has. Each handler blocks until it reads a
// byte from stdin.

import { readSync } from "node:fs";
import { Worker } from "@reparto/sdk/node";

let threads = 0;
process.on("worker", () => threads++);

const block = () => void readSync(0, Buffer.alloc(1));
const workers = Array.from({ length: 12 }, (_, i) =>
  new Worker(JSON.parse(process.argv[2])).task(`queue${i}`, block),
);
const runs = workers.map((worker) => worker.run({ signals: true }));
await Promise.all(workers.map((worker) => worker.ready));
await workers[0].stop();
console.log(`threads: ${threads}, listeners: ${process.listenerCount("SIGTERM")}.`);
await Promise.all(runs);
