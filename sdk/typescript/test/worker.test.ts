// The exam covers the protocol. These tests cover the API, and the worker with a real balancer.

import { defineFunction, TaskFateUnknown, Worker, type Task } from "@reparto/sdk/node";
import { call, startBalancer } from "@reparto/sdk/testing";
import { describe, expect, expectTypeOf, onTestFinished, test, vi } from "vitest";
import { balancer, client, directory, echo, gate, logger, proxy, worker } from "./setup.js";

describe.each([0, 60_000])("with stallTimeout %i", (stallTimeout) => {
  test("after kill -9 of the balancer, a stored task runs once and an idempotent one succeeds", async () => {
    const flags = [`--store=file:${directory()}`, "--claim-window=2m"];
    const first = await balancer(...flags);
    const network = await proxy(first.grpc);
    const g = gate();
    const submitted = gate();
    worker(network.url, { gate: g.handler, submitted: submitted.handler }, { stallTimeout });
    const c = client(network.url);
    const result = c.run("gate", "");
    const repeated = c.submit("submitted", "", { idempotent: true });
    const lost = c.submit("submitted", "").catch((error: unknown) => error);
    await g.entered();
    await submitted.entered(2);
    await c.enqueue("other", ""); // so the assignment before it is on the disk too
    network.target = "http://127.0.0.1:2"; // another test may get the old port
    await first.stop("SIGKILL");
    expect(await lost).toBeInstanceOf(TaskFateUnknown);
    g.release();
    submitted.release();
    network.target = (await balancer(...flags)).grpc;
    expect((await result).text()).toBe("released");
    expect((await repeated).text()).toBe("released");
    expect(g.signals).toHaveLength(1);
  });

  test("transferring a payload or a result does not empty its neighbours", async () => {
    function readAndTransfer(content: Pick<Task, "text" | "bytes">) {
      const text = content.text();
      try {
        structuredClone(null, { transfer: [content.bytes().buffer] });
      } catch {
        // Node refuses to transfer a protected buffer.
      }
      return text;
    }
    const b = await balancer();
    worker(b.grpc, { readAndTransfer }, { stallTimeout });
    const c = client(b.grpc);
    const payloads = [..."abcdefgh"];
    const results = await Promise.all(payloads.map((payload) => c.submit("readAndTransfer", payload)));
    expect(results.map(readAndTransfer)).toEqual(payloads);
  });

  test("the worker reconnects after a cut in the middle of a frame", async () => {
    const b = await balancer();
    const network = await proxy(b.grpc);
    network.cutAfterBytes = 300_000;
    worker(network.url, { echo }, { stallTimeout });
    expect((await client(b.grpc).submit("echo", new Uint8Array(1 << 20))).size).toBe(1 << 20);
    expect(network.cutAfterBytes).toBe(Infinity);
  });
});

test("a typed function has checked JSON on both sides", async () => {
  const numbers = (value: unknown) => {
    if (!Array.isArray(value)) throw new Error("not a list");
    return value.map(Number);
  };
  const sum = defineFunction("sum", { input: numbers, output: Number });
  const b = await balancer();
  const c = client(b.grpc);
  await using w = new Worker({ balancer: b.grpc, logger });
  void w.task(sum, (task) => task.json().reduce((a, b) => a + b)).run();
  const total = (await c.submit(sum, [1, 2, 3])).json();
  expectTypeOf(total).toEqualTypeOf<number>();
  expect(total).toBe(6);
  // @ts-expect-error: the input has another type
  await expect(c.submit(sum, "1,2")).rejects.toMatchObject({
    reason: "INVALID_PAYLOAD",
    message: "not a list",
  });
  // @ts-expect-error: the output has another type
  new Worker().task(sum, () => "six");
  // @ts-expect-error: a plain name needs text or bytes
  new Worker().task("sum", () => 6);
});

test("whatever a handler throws or returns, only its task fails", async () => {
  const b = await balancer();
  const reported: string[] = [];
  const handlers = {
    nothing: () => Promise.reject(),
    unprintable: () => Promise.reject(Object.create(null)),
    long: () => Promise.reject(new Error("€".repeat(1 << 21))),
    number: () => 6 as never,
    sync: () => JSON.parse("{"),
  };
  worker(b.grpc, handlers, { slots: 1, onError: (_, task) => Promise.reject(reported.push(task.function)) });
  const c = client(b.grpc);
  for (const name in handlers)
    await expect(c.submit(name, "")).rejects.toMatchObject({ reason: "HANDLER_ERROR" });
  expect(reported).toEqual(Object.keys(handlers));
});

test("prefetched tasks that compute leave turns to the event loop", async () => {
  const b = await balancer();
  const c = client(b.grpc);
  const ids = await Promise.all(Array.from({ length: 20 }, () => c.enqueue("compute", "")));
  let inTurn = 0;
  function compute() {
    setImmediate(() => (inTurn = 0));
    for (const end = performance.now() + 11; performance.now() < end;);
    return `${++inTurn}`;
  }
  worker(b.grpc, { compute }, { slots: 1, prefetch: 20 });
  for (const id of ids) expect((await c.wait(id)).json()).toBeLessThanOrEqual(2);
});

test("mistakes in the setup are named", async () => {
  expect(() => new Worker({ slots: 0 })).toThrow("invalid slots 0");
  expect(() => new Worker({ balancer: "grpc://x" })).toThrow("invalid balancer");
  expect(() => new Worker({ balancer: "http://x", tls: {} })).toThrow("use https");
  expect(() => new Worker().task("_x", echo)).toThrow("invalid function");
  expect(() => new Worker().task("x", echo).task("x", echo)).toThrow("has a handler already");
  expect(() => new Worker("localhost:9090" as never)).toThrow("pass an object");
  await expect(new Worker().task("x", echo).run({ signal: true as never })).rejects.toThrow("signals: true");
  await expect(new Worker().run()).rejects.toThrow("offers no function");
  await expect(startBalancer({ binary: "/none" })).rejects.toThrow("REPARTO_BALANCER_BINARY");
  await expect(startBalancer({ args: ["--nonsense"] })).rejects.toThrow("nonsense");
});

test("call runs a handler without a balancer", async () => {
  expect(await call((task) => task.text().repeat(task.attempt), "ab", { attempt: 2 })).toBe("abab");
  await expect(call((task) => task.text(), Uint8Array.of(0xff))).rejects.toMatchObject({
    reason: "INVALID_PAYLOAD",
  });
});

test("startBalancer ignores the settings in the environment", async () => {
  vi.stubEnv("REPARTO_MAX_PAYLOAD", "1000");
  onTestFinished(() => void vi.unstubAllEnvs());
  expect(await client((await balancer()).grpc).enqueue("f", "x".repeat(1001), { id: "a" })).toBe("a");
});
