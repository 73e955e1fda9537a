// Compares a chain and a join with BullMQ's flows and Celery's canvas: `npm run bench:graphs`.
// Needs what run.mjs needs, and Celery for $PYTHON (default: /usr/bin/python3).
// Reparto syncs each write to the disk; Redis writes nothing. Each has a client and a worker process.
// A time runs from the first call to the last result, which is checked, and is the median of the rounds.

import { execFileSync, fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { FlowProducer, QueueEvents, Worker as BullWorker } from "bullmq";
import { createClient, Worker } from "../dist/node.js";
import { startBalancer } from "../dist/testing.js";
import { balancerBinary, startRedis } from "./harness.mjs";

const ROUNDS = Number(process.env.ROUNDS ?? 3);
const SIZES = { chain: 1000, join: 10_000 };
const SLOTS = 256;
const total = (numbers) => numbers.reduce((sum, n) => sum + Number(n), 0);

/** Each task of a chain adds 1 to the result before it. A join adds the results of its tasks, which are 1. */
const workers = {
  reparto: ({ balancer }) =>
    new Worker({ balancer, slots: SLOTS })
      .task("next", (task) => String(Number(task.text()) + 1))
      .task("total", (task) => String(total(task.inputs.map((input) => input.text()))))
      .run(),
  bull({ redis }) {
    const handle = async (job) =>
      job.name === "leaf"
        ? 1
        : total(Object.values(await job.getChildrenValues())) + Number(job.name === "next");
    return new BullWorker("graphs", handle, { connection: redis, concurrency: SLOTS });
  },
};

function reparto(balancer) {
  const client = createClient({ balancer });
  const result = async (id) => Number((await client.wait(await id)).text());
  return {
    chain: (n) => result(client.chain([{ function: "next", input: "0" }, ...Array(n - 1).fill("next")])),
    join: (n) => result(client.mapJoin("next", Array(n).fill("0"), "total")),
  };
}

function bull(connection) {
  const [flows, events] = [new FlowProducer({ connection }), new QueueEvents("graphs", { connection })];
  const job = (name, children) => ({ name, queueName: "graphs", children });
  const result = async (flow) => (await flows.add(flow)).job.waitUntilFinished(events);
  return {
    chain: (n) => result(Array.from({ length: n - 1 }).reduce((child) => job("next", [child]), job("leaf"))),
    join: (n) =>
      result(
        job(
          "total",
          Array.from({ length: n }, () => job("leaf")),
        ),
      ),
  };
}

async function seconds(shapes, shape) {
  await shapes[shape](10); // connects and warms up
  const began = performance.now();
  const result = await shapes[shape](SIZES[shape]);
  if (result !== SIZES[shape]) throw new Error(`the ${shape} has the result ${result}`);
  return (performance.now() - began) / 1000;
}

function celerySeconds({ host, port }, shape) {
  const script = fileURLToPath(new URL("../../python/bench/celery_graphs.py", import.meta.url));
  const args = [script, `redis://${host}:${port}/1`, shape, SIZES[shape]];
  return Number(
    execFileSync(process.env.PYTHON ?? "/usr/bin/python3", args, { stdio: ["ignore", "pipe", "inherit"] }),
  );
}

async function compare() {
  const directory = mkdtempSync(join(tmpdir(), "reparto-graphs-"));
  const [redis, balancer] = [
    await startRedis(),
    await startBalancer({ binary: balancerBinary(), args: [`--store=file:${directory}`] }),
  ];
  for (const name in workers) {
    const child = fork(new URL(import.meta.url), [JSON.stringify({ name, redis, balancer: balancer.grpc })]);
    await once(child, "message");
  }
  const [ours, theirs] = [reparto(balancer.grpc), bull(redis)];
  const contenders = {
    Reparto: (shape) => seconds(ours, shape),
    BullMQ: (shape) => seconds(theirs, shape),
    Celery: (shape) => celerySeconds(redis, shape),
  };
  const table = {};
  for (const shape in SIZES) {
    const times = { Reparto: [], BullMQ: [], Celery: [] };
    for (let round = 0; round < ROUNDS; round++)
      for (const name in contenders) times[name].push(await contenders[name](shape));
    const median = ([name, all]) => [`${name}, s`, Number(all.sort((a, b) => a - b)[ROUNDS >> 1].toFixed(2))];
    table[`${shape} of ${SIZES[shape]}`] = Object.fromEntries(Object.entries(times).map(median));
  }
  console.table(table);
  await balancer.stop();
  rmSync(directory, { recursive: true });
  process.exit();
}

if (process.send) {
  const settings = JSON.parse(process.argv[2]);
  process.on("disconnect", () => process.exit());
  workers[settings.name](settings);
  process.send("ready");
} else await compare();
