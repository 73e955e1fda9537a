import { setImmediate } from "node:timers/promises";
import {
  ChildFailed,
  defineFunction,
  Fail,
  json,
  outboxRow,
  Retry,
  Schedules,
  Suspended,
  Worker,
  type RunHandler,
  type Middleware,
  type WorkerContext,
  type WorkerHandler,
} from "@reparto/sdk/node";
import { call, FakeClient } from "@reparto/sdk/testing";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { all, balancer, client, directory, echo, logger, node, proxy, worker } from "./setup.js";

const double = defineFunction("double", { input: z.number(), output: z.number() });

describe.each(["balancer", "fake"])("with the %s", (kind) => {
  /** Serves `main` with one slot. Without catchRejections, an unhandled rejection fails the test run. */
  async function serve(main: RunHandler) {
    const b = kind === "balancer" ? await balancer() : undefined;
    const complain = vi.fn();
    const w = new Worker({
      balancer: b?.grpc ?? "127.0.0.1:2",
      slots: 1,
      catchRejections: false,
      logger: { ...logger, warn: complain },
      onError: complain,
    })
      .use((_task, _context, next) =>
        next().catch((error: Error) => (complain(error), Promise.reject(error))),
      )
      .task("main", main)
      .task("echo", echo)
      .task(double, (task) => 2 * task.json());
    if (b) void w.run();
    onTestFinished(() => w.stop());
    const c = b ? client(b.http, "http") : new FakeClient().serve(w);
    const suspends = (id: string) =>
      expect.poll(async () => (await c.get(id)).attempts.at(-1)?.failure?.reason).toBe("SUSPENDED");
    return { c, complain, suspends };
  }

  test("a run keeps its steps over a failure, an approval and a sleep, and shows them", async () => {
    const price = vi.fn(() => ({ cents: 40, at: new Date(0) }));
    const seen: unknown[] = [];
    const { c, suspends } = await serve(
      async (task, { step, checkpoint, saved, start, sleep, call, emit }) => {
        const { cents, at } = await step("price", price);
        seen.push([
          at satisfies string,
          await step("say", () => emit("a")),
          await saved("cursor"),
          task.inputs,
        ]);
        await checkpoint("cursor", task.attempt);
        if (task.attempt === 1) throw new Retry("once");
        const answer = await (await start("ask", "approve", "40?", { manual: true })).result();
        await sleep("cool-off", 1);
        await step("say more", () => emit("b"));
        return `${answer.text()} ${(await call("pay", double, cents)).json()}`;
      },
    );
    const id = await c.enqueue("main", "", { key: "acme" });
    await suspends(id);
    const asked = await all(c.list({ parentId: id, manual: true, waiting: true, previews: true }));
    expect(asked).toMatchObject([{ key: "acme", manual: true, parent: { id, childName: "ask" } }]);
    expect(Buffer.from(asked[0]!.payloadPreview!).toString()).toBe("40?");
    await c.answer(asked[0]!.id, "yes");

    expect((await c.wait(id)).text()).toBe("yes 80");
    expect(price).toHaveBeenCalledOnce();
    expect(seen.slice(0, 3)).toEqual(
      [undefined, 1, 2].map((cursor) => [new Date(0).toJSON(), undefined, cursor, []]),
    );
    expect((await all(c.output(id))).map((item) => (item.restarted ? "!" : item.text())).join("")).toBe("ab");
    expect(await all(c.list({ noParent: true }))).toMatchObject([{ id, hasSaves: true }]);
    const { steps, children } = await c.get(id, { steps: true, payload: true });
    expect(children).toEqual({ succeeded: 2 });
    expect(Object.fromEntries(steps!.map(({ name, kind }) => [name, kind]))).toMatchObject({
      price: "step",
      cursor: "checkpoint",
      "cool-off": "sleep",
    });
    expect(steps![0]!.value!.json()).toMatchObject({ cents: 40 });
  });

  test("a branch of Promise.all continues while another waits, and nothing reports an error", async () => {
    const { c, complain } = await serve(async (_, { start, step, call, sleep, client }) => {
      const ask = await start("ask", "approve", "", { manual: true });
      const branch = async () => {
        for (let i = 0; i < 5; i++) await step(`slow ${i}`, () => setImmediate());
        await step("answer", async () => void (await client.answer(ask.id, "yes")));
      };
      const [answer] = await Promise.all([ask.result(), branch()]);
      const [first, second] = [call("1", double, 1), call("2", double, 2), sleep("nap", 1)];
      const sum = (await first).json() + (await second).json();
      return `${answer.text()} ${sum} ${await step("outer", async () => (await call("inner", "echo", "x")).text())}`;
    });
    expect((await c.run("main", "")).text()).toBe("yes 6 x");
    expect(complain).not.toHaveBeenCalled();
  });

  test("a suspension that is swallowed, or not awaited, is no outcome", async () => {
    const { c, complain, suspends } = await serve(async (_, { call, sleep, step }) => {
      void sleep("long", "1h");
      const answer = await call("ask", "approve", "", { manual: true }).catch(() => undefined);
      return step("after", () => answer?.text() ?? "too early").catch(() => "swallowed");
    });
    const id = await c.enqueue("main", "");
    await suspends(id);
    await c.answer((await all(c.list({ parentId: id })))[0]!.id, "yes");
    expect((await c.wait(id)).text()).toBe("yes");
    expect(complain).not.toHaveBeenCalled();
  });

  test("waitAny keeps its winner, waitAll its order, and only a detached child outlives its parent", async () => {
    const { c } = await serve(async (_, { start, startAll, waitAny, waitAll, step, client }) => {
      const slow = await start("slow", "approve", "", { manual: true });
      const winner = await waitAny("race", [slow, await start("fast", "echo", "")]);
      await step("answer", async () => void (await client.answer(slow.id, "")));
      const many = await startAll("many", double, [1, 2, 3]);
      const [, ...results] = await waitAll([slow, ...many]);
      await start("kept", "none", "", { detach: true });
      await startAll("left", "none", Array<string>(1001).fill(""));
      return json([winner.name, many[2]!.name, results.map((result): number => result.json())]);
    });
    const result = await c.run("main", "");
    expect(result.json()).toEqual(["fast", "many/2", [2, 4, 6]]);
    await expect
      .poll(async () => (await c.get(result.taskId)).children)
      .toEqual({ succeeded: 5, queued: 1, cancelled: 1001 });
  });

  test("a child's failure fails the parent, whose retry asks again", async () => {
    const { c, suspends } = await serve(async (_, { call }) =>
      (await call("ask", "approve", "", { manual: true })).text(),
    );
    const id = await c.enqueue("main", "");
    await suspends(id);
    const ask = (await all(c.list({ parentId: id })))[0]!.id;
    await c.answer(ask, "no way", { fail: "REJECTED" });
    await expect(c.wait(id)).rejects.toMatchObject({ reason: "DEPENDENCY_FAILED", retry: false });
    await expect(c.wait(id)).rejects.toThrow(/REJECTED: no way.*"ask"/);
    for (const dryRun of [true, false])
      expect(await c.retryTasks({ parentId: id }, { dryRun })).toMatchObject({ matched: 0, refused: 1 });
    await c.retry(id);
    await suspends(id);
    await c.answer(ask, "yes");
    expect((await c.wait(id)).text()).toBe("yes");
  });

  test("each misuse has its reason", async () => {
    const again = () => Promise.reject(new Retry("deploy", { after: 1 }));
    const cases: [string, RunHandler<unknown, unknown>][] = [
      ["STEP_NAME_REUSED", (_, { step }) => Promise.all([step("a", () => 1), step("a", () => 2)])],
      [
        "STEP_NAME_REUSED",
        ({ attempt }, { step, sleep }) => (attempt > 1 ? sleep("a", 1) : step("a", () => 1).then(again)),
      ],
      [
        "STEP_VALUE_INVALID",
        ({ attempt }, { step }) =>
          attempt > 1 ? step("a", () => "", z.string()) : step("a", () => 1).then(again),
      ],
      ["STEP_VALUE_INVALID", (_, { step }) => step("a", () => new Date(NaN))],
      ["STEP_VALUE_INVALID", async (_, { call }) => (await call("a", "echo", "{")).json()],
      ["INVALID_STEP", (_, { sleep }) => sleep("ä".repeat(65), 1)],
      ["INVALID_STEP", (_, { waitAny }) => waitAny("a", [])],
      ["TOO_MANY_STEPS", (_, { startAll }) => startAll("a", "echo", Array<string>(10_001).fill(""))],
      ["NOTES_TOO_LARGE", (_, { checkpoint }) => checkpoint("a", "x".repeat(3 << 20))],
      ["NOTES_TOO_LARGE", (_, { checkpoint }) => checkpoint("a", "x".repeat(5 << 20))],
      ["PAYLOAD_TOO_LARGE", (_, { start }) => start("a", "echo", new Uint8Array(5 << 20))],
      ["FUNCTION", (_, { call }) => call("a", "no spaces", "")],
    ];
    const { c } = await serve(async (task, context) => {
      await (task.size > 0
        ? cases[Number(task.text())]![1](task, context)
        : context.call("deeper", "main", ""));
    });
    for (const [i, [reason]] of cases.entries())
      await expect(c.run("main", `${i}`), `case ${i}`).rejects.toMatchObject({ reason, retry: false });
    await expect(c.submit("main", "")).rejects.toMatchObject({ reason: "NOT_DURABLE" });
    await expect(c.run("main", "")).rejects.toThrow(/^TOO_MANY_LEVELS/);
  });

  test("a manual task takes one answer", async () => {
    const { c } = await serve(echo);
    const id = await c.enqueue(double, 1, { manual: true });
    const next = await c.enqueue("echo", "", { after: { ids: [id], pipe: true } });
    const later = await c.enqueue("echo", "", { manual: true, after: id });
    await expect(c.answer(next, "")).rejects.toMatchObject({ reason: "TASK_NOT_MANUAL" });
    await expect(c.answer(later, "")).rejects.toMatchObject({ reason: "TASK_WAITING" });
    await expect(c.answer("none", "")).rejects.toMatchObject({ reason: "TASK_NOT_FOUND" });
    await expect(c.answer(id, "", { fail: "" })).rejects.toThrow("invalid fail");
    expect(await c.answer(id, 7, { function: double })).toMatchObject({ state: "succeeded" });
    await c.answer(id, "7");
    await expect(c.answer(id, "8")).rejects.toMatchObject({ reason: "TASK_FINISHED" });
    expect((await c.wait(next)).text()).toBe("7");

    await expect(c.submit("echo", "", { manual: true } as object)).rejects.toThrow("use enqueue");
    expect(outboxRow("echo", "", { manual: true }).args[2]).toContain('"manual":true');
    await new Schedules(c).put({ id: "daily", every: "1d", task: { function: "echo", manual: true } });
    expect((await new Schedules(c).get("daily")).task.manual).toBe(true);
  });
});

test("a run in a child process continues after that has died", async () => {
  const b = await balancer();
  const w = node("test/blocking-worker.mjs", json({ balancer: b.grpc, slots: 1 }));
  expect((await client(b.grpc).run("steps", "")).text()).toBe("from attempt 1");
  expect(w.output().match(/onError .*/g)).toEqual(["onError steps PROCESS_DIED"]);
});

test("a run survives a cut stream, and reads a child's result from the blob store", async () => {
  const b = await balancer(`--blobs=file:${directory()}`);
  const network = await proxy(b.grpc);
  const cut = vi.fn(() => void (network.cutAfterBytes = 1));
  worker(network.url, {
    large: () => new Uint8Array(4 << 20),
    main: async (_, { step, call }) => (
      await step("cut", cut),
      `${(await call("a", "large", "")).bytes().length}`
    ),
  });
  expect((await client(b.grpc).run("main", "")).text()).toBe(`${4 << 20}`);
  expect(cut).toHaveBeenCalledOnce();
});

test("the fake's clock ends sleeps and questions", async () => {
  const c = new FakeClient().task("main", async (_, { sleep, call }) => {
    await sleep("day", "1d");
    const error: unknown = await call("ask", "approve", "", { manual: true, timeToLive: "1h" }).catch(
      (error: unknown) => error,
    );
    return error instanceof ChildFailed ? error.failure.reason : "";
  });
  const id = await c.enqueue("main", "");
  await c.advance("23h");
  expect(c.recorded).toMatchObject([{ state: "scheduled" }]);
  await c.advance("3h");
  expect((await c.wait(id)).text()).toBe("TASK_EXPIRED");
});

test("call runs steps, and takes the outcomes of children", async () => {
  const handler: RunHandler = async (_, { step, sleep, call }) => {
    await step("day", () => Promise.reject(new Error("frees the name"))).catch(() => {});
    const day = await step(
      "day",
      () => new Date(0),
      z.coerce.date().refine(() => Promise.resolve(true)),
    );
    await sleep("nap", "1d");
    return `${day.getUTCFullYear()} ${(await call("ask", "approve", "")).text()}`;
  };
  expect(await call(handler, "", { children: { ask: "yes" } })).toBe("1970 yes");
  await expect(call(handler, "", { children: { ask: new Fail("REJECTED") } })).rejects.toThrow(ChildFailed);
  await expect(call(handler, "")).rejects.toThrow(Suspended);
});

test("a context that a program builds needs no steps", async () => {
  const { signal } = new AbortController();
  const own: WorkerContext = {
    signal,
    deadline: new Date(),
    client: new FakeClient(),
    progress() {},
    log() {},
    async emit() {},
  };
  const middleware: Middleware = (_task, _context, next) => next();
  const handler: WorkerHandler = echo;
  expect(
    await call((task) => middleware(task, own, async () => await handler(task, own)), "ab", own),
  ).toHaveLength(2);
});
