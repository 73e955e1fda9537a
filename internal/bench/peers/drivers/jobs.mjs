// A client or worker for durable tasks, of Reparto or BullMQ; see script.go.
import { randomBytes } from "node:crypto";
import { createInterface } from "node:readline";
import { config, redisAt, say, sdk } from "./role.mjs";

const SLOTS = 256;
const { Role, Kind, Address: balancer } = config;
const connection = redisAt(config.Address);
const { Worker, Queue, createClient } = await import(Kind === "reparto" ? sdk : "bullmq");

const workers = {
  reparto() {
    const worker = new Worker({ balancer, slots: SLOTS }).task("echo", async (task) => task.text());
    void worker.run();
    return worker.ready;
  },
  bullmq: () => new Worker("echo", async (job) => job.data, { connection, concurrency: SLOTS }).waitUntilReady(),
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
};

async function enqueue({ one, bulk }, { Calls, InFlight, Batch, Size }) {
  const payloads = Array.from({ length: 1024 }, () => randomBytes(Size).toString("base64").slice(0, Size));
  const caller = async () => {
    while (Calls-- > 0) await (Batch === 1 ? one(payloads[Calls % 1024]) : bulk(payloads.slice(0, Batch)));
  };
  await Promise.all(Array.from({ length: InFlight }, caller));
}

if (Role === "worker") {
  await workers[Kind]();
  say("ready");
} else {
  const client = clients[Kind]();
  for await (const line of createInterface({ input: process.stdin })) {
    const asked = JSON.parse(line);
    say("answer", await (typeof asked === "number" ? client.finished(asked) : enqueue(client, asked)));
  }
}
