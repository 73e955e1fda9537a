// A client or worker for durable tasks, of Reparto, BullMQ or pg-boss; see script.go.
import { randomBytes } from "node:crypto";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { config, redisAt, say, sdk } from "./role.mjs";

const SLOTS = 256;
const { Role, Kind, Address: balancer } = config;
const connection = redisAt(config.Address);
const { Worker, Queue, PgBoss, createClient } = await import(Kind === "reparto" ? sdk : Kind);

const machineClock = () => Number(process.hrtime.bigint());
const loads = config.ReportAfter ?? [];
const starts = [];

// The body of each handler. It also reports when handlers start, as startLog in lone_starts.go does.
function echo(input) {
  if (loads.length === 0) return input;
  starts.push(machineClock());
  if (starts.length === loads[0]) say("starts", starts.splice(0, loads.shift()));
  return input;
}

// Without notifications, which are off by default, pg-boss looks for jobs every 2 s.
async function startBoss() {
  const boss = new PgBoss({ connectionString: config.Address, useListenNotify: Role === "worker" });
  await boss.start();
  await boss.createQueue("echo", { notify: true });
  return boss;
}

const workers = {
  reparto() {
    const worker = new Worker({ balancer, slots: SLOTS }).task("echo", async (task) => echo(task.text()));
    void worker.run();
    return worker.ready;
  },
  bullmq: () => new Worker("echo", async (job) => echo(job.data), { connection, concurrency: SLOTS }).waitUntilReady(),
  async "pg-boss"() {
    const boss = await startBoss();
    await boss.work("echo", { batchSize: SLOTS }, async (jobs) => jobs.map((job) => echo(job.data)));
  },
};

const clients = {
  reparto() {
    const client = createClient({ balancer });
    return {
      one: (input) => client.enqueue("echo", input),
      bulk: (all) => client.enqueueAll(all.map((input) => ({ function: "echo", input }))),
    };
  },
  bullmq() {
    const queue = new Queue("echo", { connection });
    return {
      one: (data) => queue.add("echo", data),
      bulk: (all) => queue.addBulk(all.map((data) => ({ name: "echo", data }))),
      finished: async (total) => (await queue.getCompletedCount()) >= total,
    };
  },
  async "pg-boss"() {
    const boss = await startBoss();
    return { one: (payload) => boss.send("echo", { payload }) };
  },
};

const newPayload = (size) => randomBytes(size).toString("base64").slice(0, size);

async function enqueue({ one, bulk }, { Calls, InFlight, Batch, Size }) {
  const payloads = Array.from({ length: 1024 }, () => newPayload(Size));
  const caller = async () => {
    while (Calls-- > 0) await (Batch === 1 ? one(payloads[Calls % 1024]) : bulk(payloads.slice(0, Batch)));
  };
  await Promise.all(Array.from({ length: InFlight }, caller));
}

async function enqueueAlone({ one }, { Intervals, Size }) {
  const calls = [];
  let Began = machineClock();
  for (const interval of Intervals) {
    const payload = newPayload(Size);
    const pause = Began + interval - machineClock();
    if (pause > 0) await sleep(pause / 1e6);
    Began = machineClock();
    await one(payload);
    calls.push({ Began, Ended: machineClock() });
  }
  return calls;
}

function answer(client, asked) {
  if (typeof asked === "number") return client.finished(asked);
  return asked.Intervals ? enqueueAlone(client, asked) : enqueue(client, asked);
}

if (Role === "worker") {
  await workers[Kind]();
  say("ready");
} else {
  const client = await clients[Kind]();
  for await (const line of createInterface({ input: process.stdin })) {
    say("answer", await answer(client, JSON.parse(line)));
  }
}
