// Work that was cut short is never reported as done, and a worker that may be given up starts nothing.

import { execFile } from "node:child_process";
import { once } from "node:events";
import { promisify } from "node:util";
import { Worker } from "@reparto/sdk/node";
import { expect, onTestFinished, test, vi } from "vitest";
import { scripted } from "./scripted.js";
import { balancer, client, gate, logger, proxy, worker } from "./setup.js";

const GIVEN_BACK = { failure: { reason: "CANCELLED", retry: true } };

test("what a handler returns after the drain's end is no result", async () => {
  const { worker, assign } = await scripted();
  const began = vi.fn();
  worker.task("f", async (_, { signal }) => (began(), await once(signal, "abort"), "half"));
  const task = assign("f");
  await expect.poll(() => began).toHaveBeenCalled();
  void worker.stop();
  expect(await task.result()).toMatchObject(GIVEN_BACK);
});

test("a program that SIGTERM has ended gives its task back only if the worker stops too", async () => {
  const { worker, assign } = await scripted({ drainTimeout: "1m" });
  worker.task("f", async (task) => {
    await promisify(execFile)("sh", ["-c", "kill $$"]).finally(
      () => void (task.id === "t2" && worker.stop()),
    );
  });
  expect(await assign("f").result()).toMatchObject({ failure: { reason: "HANDLER_ERROR" } });
  expect(await assign("f").result()).toMatchObject(GIVEN_BACK);
});

test("after a silence of two heartbeats, neither a prefetched nor a new task starts", async () => {
  vi.useFakeTimers({ toFake: ["Date"] });
  onTestFinished(() => void vi.useRealTimers());
  const { worker, assign } = await scripted({ slots: 1, prefetch: 3 });
  const g = gate();
  const late = vi.fn(() => "");
  worker.task("gate", g.handler).task("late", late);
  const [running, prefetched, marker] = [assign("gate"), assign("late"), assign("late")];
  marker.cancel();
  await marker.result();
  vi.setSystemTime(Date.now() + 1_500_000); // as after a suspended machine
  g.release();
  expect((await running.result()).failure).toBeUndefined();
  for (const task of [assign("late"), prefetched]) {
    task.cancel();
    await task.result();
  }
  expect(late).not.toHaveBeenCalled();
});

test("a prefetched task is given back when its stream ends", async () => {
  const b = await balancer("--reconnect-window=1m");
  const network = await proxy(b.grpc);
  const c = client(b.grpc);
  const g = gate();
  await c.enqueue("gate", "");
  const second = await c.enqueue("gate", "");
  worker(network.url, { gate: g.handler }, { slots: 1, prefetch: 1 });
  await g.entered();
  network.cut();
  await expect.poll(async () => (await c.get(second)).attempts[0]?.failure).toBeDefined();
  g.release();
  expect((await c.wait(second)).attempt).toBe(2);
});

test("a handler can neither close nor change the client of the next", async () => {
  const b = await balancer();
  await using w = new Worker({ balancer: b.grpc, logger });
  w.task("harm", (_, { client }) => (client.close(), void Reflect.set(client, "enqueue", undefined)));
  void w.task("use", (_, { client }) => client.enqueue("f", "", { id: "a" })).run();
  const c = client(b.grpc);
  await c.submit("harm", "");
  expect((await c.submit("use", "")).text()).toBe("a");
});
