// One worker or reader of output.mjs, in a process of its own.

import { once } from "node:events";
import { createHistogram } from "node:perf_hooks";
import { setTimeout as sleep } from "node:timers/promises";
import { createClient, Worker } from "../dist/node.js";

const { role, balancer, redis: connection, tasks, rate, seconds } = JSON.parse(process.argv[2]);
/** The reader reports after so long without an item. It can't count on all: BullMQ trims its events. */
const QUIET_MS = 5000;
const HELLO = "0";

/** Microseconds on a clock that all processes share. */
const now = () => Number(process.hrtime.bigint() / 1000n);

function cpu() {
  const { user, system } = process.cpuUsage();
  return user + system;
}

/** Returns the body of all handlers. One that falls behind stops on time, so that every run takes equally long. */
function sender() {
  let cpuBefore;
  const go = once(process, "message").then(() => ((cpuBefore = cpu()), performance.now()));
  const interval = 1000 / rate;
  let [begun, ended, sent] = [0, 0, 0];
  return async (send) => {
    const offset = (interval * begun++) / tasks;
    await send(HELLO);
    const first = (await go) + offset;
    for (let i = 0; i < rate * seconds && performance.now() < first + 1000 * seconds; i++, sent++) {
      const wait = first + i * interval - performance.now();
      if (wait > 0) await sleep(wait);
      await send(`${now()}`);
    }
    if (++ended === tasks) process.send({ sent, cpu: cpu() - cpuBefore });
    await new Promise(() => {}); // the ends of tasks are not what is measured
  };
}

function receiver() {
  const latencies = createHistogram();
  let [hellos, heardAt, cpuBefore] = [0, 0, 0];
  const ms = (percentile) => Number((latencies.percentile(percentile) / 1000).toFixed(1));
  const timer = setInterval(() => {
    if (!heardAt || performance.now() - heardAt < QUIET_MS) return;
    clearInterval(timer);
    process.send({ delivered: latencies.count, p50: ms(50), p99: ms(99), cpu: cpu() - cpuBefore });
  }, 250);
  return (item) => {
    if (item === HELLO) return ++hellos === tasks && process.send("ready");
    cpuBefore ||= cpu();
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
    async function follow() {
      for await (const item of client.output(await client.enqueue("stream", "")))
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

process.on("disconnect", () => process.exit());
await roles[role]();
