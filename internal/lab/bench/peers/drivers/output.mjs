// One worker or reader of streamed output; see output.go. An item is the time at which it was sent.

import { once } from "node:events";
import { createHistogram } from "node:perf_hooks";
import { setTimeout as sleep } from "node:timers/promises";
import { config, redisAt, say, sdk } from "./role.mjs";

const { createClient, Worker } = await import(sdk);
const { Role: role, Address: balancer, ReaderAt: readerAt, Tasks: tasks, Items: items } = config;
const connection = redisAt(config.Address);
const rate = 50;
/** The reader reports once it has all items, or after so long without one: BullMQ trims its events. */
const QUIET_MS = 1000;
const HELLO = "0";

/** Microseconds on a clock that all processes share. */
const now = () => Number(process.hrtime.bigint() / 1000n);

/** Returns the body of all handlers. One that falls behind stops on time, so that every run takes equally long. */
function sender() {
  const go = once(process.stdin, "data").then(() => performance.now());
  const interval = 1000 / rate;
  let begun = 0;
  return async (send) => {
    const offset = (interval * begun++) / tasks;
    await send(HELLO);
    const first = (await go) + offset;
    for (let i = 0; i < items && performance.now() < first + items * interval; i++) {
      const wait = first + i * interval - performance.now();
      if (wait > 0) await sleep(wait);
      await send(`${now()}`);
    }
    await new Promise(() => {}); // the ends of tasks are not what is measured
  };
}

function receiver() {
  const latencies = createHistogram();
  let [hellos, heardAt] = [0, 0];
  const timer = setInterval(() => {
    const quiet = heardAt && performance.now() - heardAt >= QUIET_MS;
    if (!quiet && latencies.count < tasks * items) return;
    clearInterval(timer);
    say("cells", { "items delivered": latencies.count, p50: latencies.percentile(50), p99: latencies.percentile(99) });
  }, 250);
  return (item) => {
    if (item === HELLO) return ++hellos === tasks && say("ready");
    latencies.record(Math.max(now() - Number(item), 1));
    heardAt = performance.now();
  };
}

const roles = {
  sdkWorker() {
    const run = sender();
    return new Worker({ balancer, slots: tasks }).task("stream", (_, { emit }) => run(emit)).run();
  },
  async sdkReader() {
    const receive = receiver();
    const client = createClient({ balancer });
    const reader = readerAt === balancer ? client : createClient({ balancer: readerAt });
    async function follow() {
      for await (const item of reader.output(await client.enqueue("stream", "")))
        if (item.kind === "data") receive(item.text());
    }
    await Promise.all(Array.from({ length: tasks }, follow));
  },
  async bullWorker() {
    const run = sender();
    const bull = await import("bullmq");
    const handler = (job) => run((item) => job.updateProgress({ item }));
    new bull.Worker("stream", handler, { connection, concurrency: tasks });
  },
  async bullReader() {
    const receive = receiver();
    const { Queue, QueueEvents } = await import("bullmq");
    new QueueEvents("stream", { connection, lastEventId: "0" }).on("progress", ({ data }) =>
      receive(data.item),
    );
    await new Queue("stream", { connection }).addBulk(Array(tasks).fill({ name: "stream", data: "" }));
  },
};

await roles[role]();
