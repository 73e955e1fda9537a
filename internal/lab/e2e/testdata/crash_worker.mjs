// crashWorker of crash_worker_test.go on the TypeScript SDK. Arguments: ADDRESS WORKER_ID JOURNAL

import { openSync, writeSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Fail, Retry, Worker } from "../../../../sdk/typescript/dist/node.js";

const [balancer, id, path] = process.argv.slice(2);
const journal = openSync(path, "a");

function record(task, fields) {
  const event = { TaskID: task.id, Attempt: task.attempt, WorkerID: id, At: new Date(), ...fields };
  writeSync(journal, JSON.stringify(event) + "\n");
}

async function perform({ X, Y, Takes, Behavior, Digits }, attempt, signal) {
  await sleep(Behavior === "hangs" && attempt === 1 ? 86_400_000 : Takes / 1e6, null, { signal });
  if (Behavior === "asks always" || (Behavior === "asks twice" && attempt <= 2)) {
    throw new Retry("try again", { reason: "AGAIN" });
  }
  if (Behavior === "fails") throw new Fail("REFUSED", "refused");
  if (Behavior === "panics") throw new Fail("PANIC", "as asked"); // an Error would be HANDLER_ERROR
  if (Behavior === "kills workers" || (Behavior === "kills once" && attempt === 1)) {
    process.kill(process.pid, "SIGKILL");
  }
  return String(X + Y).padStart(Digits, "0");
}

async function handle(task, { signal }) {
  record(task);
  try {
    const result = await perform(task.json(), task.attempt, signal);
    record(task, { Ended: true });
    return result;
  } catch (error) {
    record(task, { Ended: true, Error: String(error) });
    throw error;
  }
}

const worker = new Worker({ balancer, id, slots: 4, prefetch: 2, drainTimeout: "300ms" });
worker.task("sum", handle);
worker.task("sum.paused", handle);
await worker.run({ signals: true });
