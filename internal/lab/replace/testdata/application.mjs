// The application of application_test.go in TypeScript. Arguments: worker|client ADDRESS

import { existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { createClient, Worker } from "../../../../sdk/typescript/dist/node.js";

const PACE_MS = 50;
const [role, balancer] = process.argv.slice(2);

function report(kind, id) {
  console.log(`${kind} ${id} ${Date.now()}`);
}

async function runLong(task, { step, signal }) {
  await step("before", () => {});
  await step("hold", async () => {
    report("long", task.id);
    while (!existsSync(task.json())) await sleep(PACE_MS, null, { signal });
  });
}

if (role === "worker") {
  const worker = new Worker({ balancer, slots: 8 });
  worker.task("short-typescript", (task) => report("short", task.id));
  worker.task("long-typescript", runLong);
  await worker.run();
} else {
  const client = createClient({ balancer });
  for (;;) {
    report("enqueued", await client.enqueue("short-typescript", ""));
    await sleep(PACE_MS);
  }
}
