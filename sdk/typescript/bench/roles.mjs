// One client or worker of the benchmark, in a process of its own. harness.mjs controls it.

import { createClient as createStub } from "@connectrpc/connect";
import { createGrpcTransport } from "@connectrpc/connect-node";
import { TaskService } from "../dist/gen/reparto/v1/task_pb.js";
import { WorkerService } from "../dist/gen/reparto/v1/worker_pb.js";
import { createClient, Worker } from "../dist/node.js";

const { role, name, balancer, redis, options } = JSON.parse(process.argv[2]);
const SLOTS = 1024;
const TEXT = "1,2,3,4,5";
const payload = Buffer.from(TEXT);
const stub = (service) => createStub(service, createGrpcTransport({ baseUrl: balancer }));

/** The least that feeds a stream. A frame of `null` ends it. */
function frames() {
  const queue = [];
  let wake;
  return {
    send(frame) {
      queue.push(frame);
      wake?.();
    },
    async *[Symbol.asyncIterator]() {
      for (;;) {
        if (queue.length === 0) await new Promise((resolve) => (wake = resolve));
        if (queue[0] === null) return;
        yield queue.shift();
      }
    },
  };
}

/** Runs `callers` loops until `clock.over`, and returns the number of tasks. */
async function loops(callers, clock, runOne) {
  let done = 0;
  const loop = async () => {
    for (; !clock.over; done++) check((await runOne()).size);
  };
  await Promise.all(Array.from({ length: callers }, loop));
  return done;
}

function check(size) {
  if (size !== payload.length) throw new Error("wrong result");
}

// A client returns a function that makes load. A worker just runs.
const roles = {
  bareClient() {
    const service = stub(TaskService);
    return async (fn, callers, clock) => {
      const out = frames();
      let sent = 0;
      const task = () => ({ number: BigInt(++sent), function: fn, payload });
      for await (const { limits, outcomes } of service.submitStream(out)) {
        for (const { result } of outcomes) check(result.length);
        if (clock.over) out.send(null);
        else if (!limits) out.send({ tasks: outcomes.map(task) });
        else while (sent < callers) out.send({ tasks: Array.from({ length: Math.min(callers, 256) }, task) });
      }
      return sent;
    };
  },
  async bareWorker() {
    const out = frames();
    out.send({ register: { functions: [name], slots: SLOTS } });
    setInterval(() => out.send({ heartbeat: {} }), 4000);
    for await (const { assignTasks } of stub(WorkerService).work(out)) {
      const taskResults = assignTasks.map(({ taskId, attempt, token, payload }) => ({
        taskId,
        attempt,
        token,
        result: payload,
      }));
      if (taskResults.length > 0) out.send({ taskResults });
    }
  },
  sdkClient() {
    const client = createClient({ balancer });
    return (fn, callers, clock) => loops(callers, clock, () => client.submit(fn, payload));
  },
  durableClient() {
    const client = createClient({ balancer });
    return (fn, callers, clock) => loops(callers, clock, () => client.run(fn, payload));
  },
  sdkWorker: () =>
    new Worker({ balancer, slots: SLOTS, ...options }).task(name, async (task) => task.bytes()).run(),
  async bullClient() {
    const { Queue, QueueEvents } = await import("bullmq");
    const queue = new Queue(name, { connection: redis });
    if (options?.globalConcurrency) await queue.setGlobalConcurrency(options.globalConcurrency);
    // One listener for all jobs is faster than job.waitUntilFinished.
    const waiters = new Map();
    new QueueEvents(name, { connection: redis, lastEventId: "0" }).on(
      "completed",
      ({ jobId, returnvalue }) => {
        waiters.get(jobId)({ size: returnvalue.length });
        waiters.delete(jobId);
      },
    );
    let jobs = 0;
    const runOne = () =>
      new Promise((resolve, reject) => {
        const jobId = `job${++jobs}`;
        waiters.set(jobId, resolve);
        queue.add("echo", TEXT, { jobId, removeOnComplete: true }).catch(reject);
      });
    return (_, callers, clock) => loops(callers, clock, runOne);
  },
  async bullWorker() {
    const bull = await import("bullmq");
    new bull.Worker(name, async (job) => job.data, { connection: redis, concurrency: SLOTS });
  },
};

const started = roles[role]();
process.on("disconnect", () => process.exit());
process.on("message", async ({ fn, callers, ms }) => {
  const { user, system } = process.cpuUsage();
  if (!fn) return process.send(user + system);
  const load = await started;
  const clock = { over: false };
  const began = performance.now();
  setTimeout(() => (clock.over = true), ms);
  const tasks = await load(fn, callers, clock);
  process.send({ tasks, rate: (1000 * tasks) / (performance.now() - began) });
});
process.send("ready");
