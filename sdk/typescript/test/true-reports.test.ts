// A task that fails reaches onError, also if its handler has not thrown. No call hangs without a balancer.

import { Limits, Schedules, type Fail } from "@reparto/sdk/node";
import { expect, test } from "vitest";
import { scripted } from "./scripted.js";
import { balancer, client } from "./setup.js";

const LARGE = new Uint8Array((3 << 20) + 1);

test.each([
  ["bytes", "RESULT_TOO_LARGE"],
  ["blob", "RESULT_TOO_LARGE"],
  ["unknown", "UNKNOWN_FUNCTION"],
])("onError learns that the task %s has failed with %s", async (name, reason) => {
  const reported: unknown[] = [];
  const { worker, assign } = await scripted({ onError: (error) => reported.push((error as Fail).reason) });
  worker.task("bytes", () => LARGE).task("blob", () => new Blob([LARGE]));
  expect(await assign(name).result()).toMatchObject({ failure: { reason } });
  expect(reported).toEqual([reason]);
});

test("a worker that stops waits for the promises of onError", async () => {
  let delivered = false;
  const onError = () => new Promise((resolve) => setTimeout(resolve, 300)).then(() => (delivered = true));
  const { worker, assign } = await scripted({ onError });
  worker.task("f", () => Promise.reject(new Error("down")));
  await assign("f").result();
  await worker.stop();
  expect(delivered).toBe(true);
});

test.each(["grpc", "http"] as const)(
  "without a balancer, calls by %s end after connectTimeout",
  async (port) => {
    const b = await balancer();
    await b.stop();
    const c = client(b[port], port, { connectTimeout: 100 });
    const filter = { function: "f" };
    const calls = await Promise.allSettled([
      c.enqueue("f", "", { key: "k" }),
      c.enqueueAll(["f"]),
      c.get("a"),
      c.explain("a"),
      c.cancel("a"),
      c.retry("a"),
      c.runNow("a"),
      c.answer("a", ""),
      c.waitForArrival("a"),
      c.cancelTasks(filter),
      c.rescheduleTasks(filter, { delay: 0 }),
      c.failureReasons(),
      c.list()[Symbol.asyncIterator]().next(),
      new Schedules(c).get("s"),
      new Limits(c).set("f", { keyOrder: "strict" }),
    ]);
    expect(calls.map(({ status }) => status)).toEqual(calls.map(() => "rejected"));
  },
);
