// Compares streamed output with BullMQ's progress events: `npm run bench:output [TASKS [ITEMS_A_SECOND [SECONDS]]]`.
// Needs redis-server, and Go unless REPARTO_BALANCER_BINARY is set. One worker runs all tasks at once, and one
// client follows them all. An item is the time at which it was sent. Both servers write to the disk: the
// balancer syncs before it acknowledges, and Redis once a second.

import { fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { startBalancer } from "../dist/testing.js";
import { balancerBinary, startRedis } from "./harness.mjs";

const [tasks = 1000, rate = 50, seconds = 5] = process.argv.slice(2).map(Number);
const directory = mkdtempSync(join(tmpdir(), "reparto-bench-"));
const redis = await startRedis("--dir", directory, "--appendonly", "yes");
const { grpc: balancer, stop } = await startBalancer({
  binary: balancerBinary(),
  args: [`--store=file:${join(directory, "store")}`],
});

function start(role) {
  const settings = { role, balancer, redis, tasks, rate, seconds };
  const child = fork(new URL("output-roles.mjs", import.meta.url), [JSON.stringify(settings)]);
  child.on("exit", () => child.killed || process.exit(1));
  return { child, next: async () => (await once(child, "message"))[0] };
}

/** The handlers begin to send when all of them run, and the reader has had an item of each. */
async function measure(name) {
  const [worker, reader] = [start(`${name}Worker`), start(`${name}Reader`)];
  await reader.next();
  worker.child.send("go");
  const [sending, reading] = await Promise.all([worker.next(), reader.next()]);
  for (const { child } of [worker, reader]) child.kill();
  return {
    planned: tasks * rate * seconds,
    sent: sending.sent,
    delivered: reading.delivered,
    "p50 ms": reading.p50,
    "p99 ms": reading.p99,
    "worker CPU µs": Math.round(sending.cpu / sending.sent),
    "reader CPU µs": Math.round(reading.cpu / reading.delivered),
  };
}

const results = { Reparto: await measure("sdk"), BullMQ: await measure("bull") };
console.log(`${tasks} tasks with ${rate} items a second each, for ${seconds} s`);
console.table(results);
await stop();
rmSync(directory, { recursive: true, force: true });
process.exit();
