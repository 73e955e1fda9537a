// The exam covers resending and blocking. These tests cover what it can't know of this SDK.

import { setTimeout as sleep } from "node:timers/promises";
import { Worker } from "@reparto/sdk/node";
import { call } from "@reparto/sdk/testing";
import { expect, onTestFinished, test, vi } from "vitest";
import { scripted } from "./scripted.js";
import { balancer, client, directory, logger, proxy } from "./setup.js";

const texts = (values: unknown[]) => values.map((value) => Buffer.from(value as Uint8Array).toString());

test("a burst of progress sends its first and its last report, also while the handler goes on", async () => {
  const { worker, assign, frames } = await scripted();
  const burst = (progress: (percent: number) => void) => {
    for (let i = 1; i <= 200; i++) progress(i / 2);
  };
  worker.task("ends", (_, { progress }) => burst(progress));
  worker.task("stays", (_, { progress, signal }) => (burst(progress), sleep(1e6, "", { signal })));
  const [ends, stays] = [assign("ends"), assign("stays")];
  expect((await ends.result()).outputItems).toBe(2n);
  for (const task of [ends, stays])
    await expect.poll(() => task.contents("progress")).toMatchObject([{ percent: 0.5 }, { percent: 100 }]);
  expect(frames.flatMap((frame) => frame.progress).at(-1)).toMatchObject({ percent: 100 });
});

test("progress warns once about a value that is no number, and the task succeeds", async () => {
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => undefined);
  onTestFinished(() => warn.mockRestore());
  const { worker, assign } = await scripted();
  worker.task("f", (_, { progress }) => {
    for (const page of [1, 2]) progress({ page } as unknown as number);
  });
  expect((await assign("f").result()).failure).toBeUndefined();
  expect(warn.mock.calls).toEqual([[expect.stringContaining("invalid percent of type object")]]);
});

test("log formats its arguments as the console does", async () => {
  const { worker, assign } = await scripted();
  worker.task("f", (_, { log }) => {
    log("order", { id: 7 }, 2n);
    log("100%% of %d");
    log(new RangeError("late"));
  });
  const task = assign("f");
  await task.result();
  expect(task.contents("log").slice(0, 4)).toEqual([
    "order { id: 7 } 2n",
    "100%% of %d",
    "RangeError: late",
    expect.stringContaining("emit.test.ts"),
  ]);
  const log = vi.fn();
  await call((_, { log }) => log("order", { id: 7 }), "", { log });
  expect(log.mock.calls).toEqual([["order { id: 7 }"]]);
});

test("log splits and cuts lines, and counts those that find no room", async () => {
  const { worker, assign } = await scripted();
  worker.task("f", (_, { log }) => {
    log("one\r\ntwo \ud800\n");
    for (let i = 0; i < 100; i++) log("€".repeat(10_000));
  });
  const task = assign("f");
  expect((await task.result()).outputItems).toBe(18n);
  expect(task.contents("log")).toEqual([
    "one",
    "two \ufffd",
    ...Array(15).fill("€".repeat(5461)),
    expect.stringContaining("85 log lines were dropped"),
  ]);
});

test("items that nothing awaits arrive in order before the result, from a buffer that is used again", async () => {
  const { worker, assign } = await scripted();
  worker.task("f", (_, { emit }) => {
    const buffer = new Uint8Array(16 << 10);
    for (let i = 0; i < 40; i++) void emit(buffer.fill(i));
  });
  const task = assign("f");
  await expect.poll(() => task.items().length).toBe(15);
  expect(task.answered()).toBe(false);
  await expect.poll(() => (task.acknowledge(), task.answered())).toBe(true);
  expect(task.contents("data").map((data) => (data as Uint8Array)[0])).toEqual([...Array(40).keys()]);

  const cancelled = assign("f");
  await expect.poll(() => cancelled.items().length).toBe(15);
  cancelled.cancel();
  expect((await cancelled.result()).outputItems).toBe(15n);
});

test("a handler that only computes and emits is heard before it ends", async () => {
  const { worker, assign, frames } = await scripted();
  worker.task("f", async (_, { emit }) => {
    while (!frames.some((frame) => frame.output.length > 0)) {
      for (const end = performance.now() + 5; performance.now() < end;);
      await emit("x");
    }
  });
  const task = assign("f");
  expect((await task.result()).outputItems).toBeLessThan(4000n);
});

test("emit refuses what would not arrive as it was sent, also under call", async () => {
  const emitted: unknown[] = [];
  const send = (value: unknown) =>
    call((_, { emit }) => emit(value as string), "", { emit: (value) => emitted.push(value) });
  await expect(send({ a: 1 })).rejects.toThrow("json(value)");
  await expect(send("\ud800")).rejects.toThrow("surrogate");
  await expect(send("€".repeat(6000))).rejects.toThrow("18000 bytes");
  await send("fine");
  expect(emitted).toEqual(["fine"]);
});

test("captureConsole copies each line to its own task, and leaves the console as it was", async () => {
  const printed = vi.spyOn(console, "warn").mockImplementation(() => {});
  onTestFinished(() => printed.mockRestore());
  const { worker, assign } = await scripted({ captureConsole: true });
  worker.task("f", async (task, { emit }) => {
    console.warn("%s begins", task.id);
    await sleep(1);
    await emit(task.id);
    console.warn(task.id, { ends: true });
  });
  const tasks = [assign("f"), assign("f"), assign("f", { takesOutput: false })];
  console.warn("outside");
  for (const task of tasks) await task.result();
  expect(tasks.map((task) => task.contents("log"))).toEqual([
    ["t1 begins", "t1 { ends: true }"],
    ["t2 begins", "t2 { ends: true }"],
    [],
  ]);
  expect(texts(tasks[1]!.contents("data"))).toEqual(["t2"]);
  expect(printed).toHaveBeenCalledTimes(7);
  await worker.stop();
  expect(console.warn).toBe(printed);
});

test.each([0, 60_000])(
  "after a cut and kill -9 of the balancer, no item is lost or repeated (stallTimeout %i)",
  async (stallTimeout) => {
    const flags = [`--store=file:${directory()}`, "--claim-window=2m", "--reconnect-window=2m"];
    const first = await balancer(...flags);
    const network = await proxy(first.grpc);
    const troubles = new Map<number, () => unknown>([
      [300, network.cut],
      [
        600,
        async () => {
          network.target = "http://127.0.0.1:2"; // another test may get the old port
          await first.stop("SIGKILL");
          network.target = (await balancer(...flags)).grpc;
        },
      ],
    ]);
    await using w = new Worker({ balancer: network.url, logger, stallTimeout, drainTimeout: 1 });
    w.task("count", async (_, { emit }) => {
      for (let i = 0; i < 900; i++) {
        await emit(`${i}`.padEnd(900));
        await troubles.get(i)?.();
      }
    });
    w.run().catch(() => {}); // the test may end before the result is acknowledged
    const c = client(network.url);
    const seen = [];
    for await (const item of c.output(await c.enqueue("count", ""))) seen.push(item.text().trim());
    expect(seen).toEqual(Array.from({ length: 900 }, (_, i) => `${i}`));
  },
);
