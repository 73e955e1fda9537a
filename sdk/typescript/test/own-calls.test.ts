// The warning for a worker whose slots all wait for its own functions.

import { defineFunction, Worker, type Client } from "@reparto/sdk/node";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import type { Job } from "../src/worker/job.js";
import { OwnCalls } from "../src/worker/own-calls.js";
import { balancer, client, logger } from "./setup.js";

describe("the rule", () => {
  function start() {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    const warn = vi.fn();
    const calls = new OwnCalls({ slots: 2, logger: { ...logger, warn } });
    const warningsAfter = (ms: number) => (vi.advanceTimersByTime(ms), warn.mock.calls.length);
    return { calls, warningsAfter, a: {} as Job, b: {} as Job };
  }

  test("it warns once, when the last slot has waited for 10 s", () => {
    const { calls, warningsAfter, a, b } = start();
    calls.count(a, "f", 1);
    calls.count(a, "f", 1);
    expect(warningsAfter(60_000)).toBe(0);
    calls.count(b, "f", 1);
    expect([warningsAfter(9999), warningsAfter(1), warningsAfter(3_600_000)]).toEqual([0, 1, 1]);
  });

  test("calls that end in time give no warning", () => {
    const { calls, warningsAfter, a, b } = start();
    for (const job of [a, b]) calls.count(job, "f", 1);
    for (let i = 0; i < 5; i++) {
      calls.count(b, "f", 1);
      expect(warningsAfter(9000)).toBe(0);
      calls.count(b, "f", -1);
    }
  });

  test("a call that outlives its job holds no slot", () => {
    const { calls, warningsAfter, a, b } = start();
    for (const job of [a, b]) calls.count(job, "f", 1);
    calls.forget(Object.assign(b, { answer: {} }));
    calls.count(b, "f", 1);
    expect(warningsAfter(60_000)).toBe(0);
  });
});

test("each way of waiting counts, and another worker's function does not", async () => {
  const { grpc } = await balancer();
  const c = client(grpc);
  const thumb = defineFunction<null, null>("thumb");
  const ways: ((c: Client) => Promise<unknown>)[] = [
    (c) => c.submit(thumb, null),
    (c) => c.run(thumb, null),
    (c) => c.stream(thumb, null).result(),
    async (c) => c.wait(await c.enqueue(thumb, null), { function: thumb }),
    async (c) => c.waitAll([await c.enqueue(thumb, null)], { function: thumb }),
  ];
  const [stuck, healthy] = [Promise.withResolvers<string>(), vi.fn()];
  const start = (slots: number, warn: (message: string) => void, equip: (worker: Worker) => Worker) => {
    const worker = equip(new Worker({ balancer: grpc, slots, drainTimeout: 1, logger: { ...logger, warn } }));
    void worker.run().catch(() => {});
    onTestFinished(() => worker.stop().catch(() => {}));
  };

  await c.enqueue("outer", "");
  start(1, healthy, (worker) =>
    worker.task("outer", async (_, { client }) => void (await client.run("elsewhere", ""))),
  );
  const ids = await Promise.all(ways.map((_, i) => c.enqueue("album", `${i}`)));
  start(ways.length, stuck.resolve, (worker) =>
    worker
      .task(thumb, () => null)
      .task("album", async (task, { client }) => void (await ways[Number(task.text())]!(client))),
  );
  expect(await stuck.promise).toMatch(/^all 5 slots have waited 10 s .* such as thumb/);
  start(1, healthy, (worker) => worker.task(thumb, () => null)); // as the warning advises
  await c.waitAll(ids);
  expect(healthy.mock.calls.join()).not.toContain("slots have waited");
});
