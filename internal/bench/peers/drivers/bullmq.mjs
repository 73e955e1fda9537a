// BullMQ's client or worker; see redis.go. Usage: bullmq.mjs PACKAGES client|worker PORT
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

const [packages, role, port] = process.argv.slice(2);
const { Queue, Worker } = createRequire(`${packages}/`)("bullmq");
const connection = { host: "127.0.0.1", port: Number(port) };
const say = (Kind) => console.log(JSON.stringify({ Kind }));

const end =
  role === "worker"
    ? new Worker("echo", async (job) => job.data, { connection, concurrency: 256 })
    : new Queue("echo", { connection });
await end.waitUntilReady();
say("ready");

for await (const line of createInterface({ input: process.stdin })) {
  const [tasks, inFlight, size, wait] = line.split(" ").map((word) => JSON.parse(word));
  const payload = "x".repeat(size);
  let left = tasks;
  const caller = async () => {
    while (left-- > 0) await end.add("echo", payload);
  };
  await Promise.all(Array.from({ length: inFlight }, caller));
  while (wait && (await end.getJobCountByTypes("waiting", "active")) > 0) await sleep(2);
  say("done");
}
process.exit();
