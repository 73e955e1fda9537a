// One suite for the clients of both ports, and for the fake.

import {
  defineFunction,
  Fail,
  json,
  NotAllEnqueued,
  Retry,
  Schedules,
  Worker,
  type Client,
  type Filter,
  type OutputItem,
  type WorkerHandler,
} from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import { describe, expect, onTestFinished, test } from "vitest";
import { all, balancer, client, echo, gate, logger } from "./setup.js";

const double = defineFunction<number, number>("double");
const soldOut = () => Promise.reject(new Fail("SOLD_OUT", "none left"));
const shown = (items: OutputItem[]) => items.map((item) => `${item.position} ${item.kind} ${item.text()}`);

describe.each(["grpc", "http", "fake"] as const)("%s", (kind) => {
  async function start(handlers: Record<string, WorkerHandler> = {}, more = (worker: Worker) => worker) {
    const b = kind === "fake" ? undefined : await balancer();
    const worker = new Worker({ balancer: b?.grpc, logger, drainTimeout: 1 })
      .task("echo", echo)
      .task("soldOut", soldOut)
      .task(double, (task) => 2 * task.json());
    for (const [name, handler] of Object.entries(handlers)) worker.task(name, handler);
    more(worker);
    if (kind === "fake") {
      const fake: Client = new FakeClient({ logger }).serve(worker);
      onTestFinished(() => fake.close());
      return fake;
    }
    worker.run().catch(() => {});
    onTestFinished(() => worker.stop());
    return client(b![kind], kind);
  }

  test("runNow and reschedule change the time of a task that waits only for that", async () => {
    const c = await start({}, (worker) => worker.task("nap", (_, { sleep }) => sleep("nap", "1h")));
    const refusal = (call: Promise<unknown>, reason: string) =>
      expect(call).rejects.toMatchObject({ reason });
    for (const id of ["a", "b"]) await c.enqueue("echo", id, { id, delay: "1h", key: "k", timeToLive: "7d" });
    await c.enqueue("echo", "", { id: "next", after: "b", key: "k" });
    await c.enqueue("nap", "", { id: "nap", key: "k" });
    await expect.poll(async () => (await c.get("nap")).state).toBe("scheduled");
    for (const id of ["next", "nap"]) await refusal(c.runNow(id), "TASK_WAITING");
    await refusal(c.reschedule("a", { delay: "30d" }), "TASK_EXPIRES_FIRST");
    await expect(c.reschedule("a", {})).rejects.toThrow("either delay or runAt");
    await expect(c.runNow("a", { delay: "1h" } as object)).rejects.toThrow(TypeError);

    const runAt = new Date(Date.now() + 30 * 86_400_000);
    expect(await c.reschedule("a", { runAt, timeToLive: "1h" })).toMatchObject({ state: "scheduled", runAt });
    await c.runNow("a");
    expect((await c.wait("a")).text()).toBe("a");
    await refusal(c.runNow("a"), "TASK_NOT_SCHEDULED");

    const now = (options = {}) => c.rescheduleTasks({ key: "k" }, { delay: 0, ...options });
    expect(await now({ retriesOnly: true })).toEqual({ matched: 0, changed: 0, refused: 0 });
    expect(await now({ dryRun: true })).toMatchObject({ matched: 1, changed: 0, refused: 2 });
    expect(await now()).toEqual({ matched: 1, changed: 1, refused: 2 });
    await c.wait("next");
  });

  test("submit and run return results, and throw failures and refusals", async () => {
    const c = await start({ show: (task) => json([task.attempt, task.key, task.priority, task.metadata]) });
    for (const call of [c.submit.bind(c), c.run.bind(c)]) {
      expect((await call(double, 4)).json()).toBe(8);
      const options = { key: "k", priority: 2, metadata: { a: "b" } };
      expect((await call("show", "", options)).json()).toEqual([1, "k", 2, { a: "b" }]);
      await expect(call("soldOut", "")).rejects.toMatchObject({ name: "TaskFailed", reason: "SOLD_OUT" });
      await expect(call("no spaces", "")).rejects.toMatchObject({ reason: "FUNCTION" });
      await expect(call("echo", "", { id: "a b" })).rejects.toMatchObject({ reason: "TASK_ID" });
      await expect(call("echo", "", { key: "\n" })).rejects.toMatchObject({ reason: "KEY" });
      await expect(call("echo", new Uint8Array((3 << 20) + 1))).rejects.toMatchObject({
        reason: "PAYLOAD_TOO_LARGE",
      });
    }
    expect((await c.run("echo", new Blob([new Uint8Array(300_000)]))).size).toBe(300_000);
    await expect(c.submit("none", "", { timeout: 20 })).rejects.toMatchObject({ reason: "TASK_EXPIRED" });
    await expect(c.run("none", "", { timeToLive: 1000 })).rejects.toMatchObject({ reason: "TASK_EXPIRED" });
    await expect(c.get("none")).rejects.toMatchObject({ reason: "TASK_NOT_FOUND", taskId: "none" });
  });

  test("the same ID joins a task, and a callback gets its result", async () => {
    let runs = 0;
    const c = await start({ count: () => `${++runs}` });
    const options = { id: "a", onFinish: { function: "echo" } };
    for (let i = 0; i < 2; i++) expect((await c.run("count", "x", options)).text()).toBe("1");
    await expect(c.enqueue("count", "y", options)).rejects.toMatchObject({ reason: "TASK_ID_CONFLICT" });
    const { callbackId, payload } = await c.get("a", { payload: true });
    expect([payload!.text(), (await c.wait(callbackId!)).text()]).toEqual(["x", "1"]);
    expect((await c.get(callbackId!)).metadata).toMatchObject({
      "finished-task-id": "a",
      "finished-state": "SUCCEEDED",
    });
  });

  test("a failed task has its attempts, their stacks, and why no other followed", async () => {
    function brokenLine(): never {
      throw new TypeError("outer", { cause: new Error("inner") });
    }
    const c = await start({ broken: brokenLine }, (w) =>
      w.task("retried", brokenLine, { retryOn: TypeError, backoff: { initial: 1 } }),
    );
    for (const id of ["broken", "retried"])
      await expect(c.run(id, "", { id, maxAttempts: 2 })).rejects.toMatchObject({ reason: "HANDLER_ERROR" });
    const failure = { reason: "HANDLER_ERROR", stack: expect.stringMatching(/brokenLine.*inner/s) };
    const attempt = (attempt: number) => ({ attempt, failure, endedAt: expect.any(Date) });
    expect(await c.get("broken")).toMatchObject({ noRetry: "not-requested", attempts: [attempt(1)] });
    expect(await c.get("retried")).toMatchObject({
      noRetry: "attempts-used",
      maxAttempts: 2,
      failedAttempts: 2,
      attempts: [attempt(1), attempt(2)],
    });
  });

  test("a cancel and a time limit abort the handler", async () => {
    const g = gate();
    const c = await start({ gate: g.handler });
    const id = await c.enqueue("gate", "");
    await g.entered();
    const states = [];
    for await (const { state } of c.watch([id])) if (states.push(state) === 1) await c.cancel(id);
    expect(states).toEqual(["running", "cancelled"]);
    await expect(c.wait(id)).rejects.toMatchObject({ reason: "TASK_CANCELLED" });
    await expect(c.run("gate", "", { attemptTimeout: 50, maxAttempts: 1 })).rejects.toMatchObject({
      reason: "ATTEMPT_TIMEOUT",
    });
    await expect.poll(() => g.signals.every(({ aborted }) => aborted)).toBe(true);
    g.release();
  });

  test("enqueueAll stores what it can, and waitAll and waitEach have each outcome", async () => {
    const c = await start();
    const numbers = [...Array(1100).keys()];
    const ids = await c.enqueueAll(numbers.map((input) => ({ function: double, input })));
    const results = await c.waitAll(ids, { function: double });
    expect(results.map((result) => result.json())).toEqual(numbers.map((n) => 2 * n));

    const tasks = ["none", "no spaces", "soldOut", "echo"].map((name, i) => ({
      function: name,
      id: `t${i}`,
    }));
    const error = await c.enqueueAll(tasks).catch((error) => error);
    expect(error).toBeInstanceOf(NotAllEnqueued);
    expect(error).toMatchObject({ reason: "FUNCTION", taskId: "t1", ids: ["t0", "t1", "t2", "t3"] });
    expect(error.errors.map(Boolean)).toEqual([false, true, false, false]);
    await expect(c.waitAll(["t0", "t2"])).rejects.toMatchObject({ reason: "SOLD_OUT", taskId: "t2" });
    const outcomes: string[] = [];
    for await (const { id, result, error } of c.waitEach(["t0", "t1", "t2", "t3"]))
      if (outcomes.push(`${id} ${result?.size ?? error?.reason}`) === 3) await c.cancel("t0");
    expect([outcomes.pop(), ...outcomes.sort()]).toEqual([
      "t0 TASK_CANCELLED",
      "t1 TASK_NOT_FOUND",
      "t2 SOLD_OUT",
      "t3 0",
    ]);
    expect([await c.enqueueAll([]), await c.waitAll([])]).toEqual([[], []]);
    await expect(
      c.waitAll([await c.enqueue("none", "")], { signal: AbortSignal.timeout(20) }),
    ).rejects.toMatchObject({
      name: "TimeoutError",
    });
  });

  test("a handler builds a graph, whose failure can be retried", async () => {
    let torn = true;
    const c = await start({
      split: (task, { client }) =>
        client.mapJoin("page", task.text().split(" "), "merge", { id: task.childId("all") }),
      page: (task) => (task.text() === "b" && torn ? soldOut() : task.text().toUpperCase()),
      merge: (task) => task.inputs.map((input) => input.failure?.reason ?? input.text()).join(),
    });
    const id = (await c.run("split", "a b c", { id: "u" })).text();
    await expect(c.wait(id)).rejects.toMatchObject({ reason: "DEPENDENCY_FAILED" });
    expect(await c.explain(id)).toMatchObject({ state: "cancelled", causeId: "u:all.2" });
    const report = await c.run("merge", "", { after: { ids: ["u:all.1", "u:all.2"], always: true } });
    expect(report.text()).toBe("A,SOLD_OUT");
    torn = false;
    await c.retry(id);
    expect((await c.wait(id)).text()).toBe("A,B,C");
    expect((await c.wait(await c.chain([{ function: double, input: 1 }, double, double]))).json()).toBe(8);
    await expect(c.enqueue("echo", "", { after: "none" })).rejects.toMatchObject({
      reason: "DEPENDENCY_NOT_FOUND",
    });
  });

  test("filters select tasks to list, count, cancel, retry and delete", async () => {
    const c = await start();
    await c.enqueueAll([
      { id: "a1", function: "none", key: "k", metadata: { plan: "pro" } },
      { id: "a2", function: "echo", after: "a1" },
      { id: "b1", function: "soldOut", key: "k" },
      { id: "b2", function: "soldOut" },
    ]);
    await all(c.waitEach(["b1", "b2"]));
    expect(await all(c.watch([]))).toEqual([]);
    const [past, future] = [new Date(Date.now() - 3_600_000), new Date(Date.now() + 3_600_000)];
    const selected = async (filter: Filter) =>
      (await all(c.list({ ...filter, pageSize: 1 }))).map(({ id }) => id).join();
    for (const [filter, ids] of [
      [{ state: "queued" }, "a1"],
      [{ function: "soldOut", key: "k" }, "b1"],
      [{ reason: "SOLD_OUT" }, "b2,b1"],
      [{ errorMessage: "ne left" }, "b2,b1"],
      [{ errorMessage: "None left" }, ""],
      [{ idPrefix: "a" }, "a2,a1"],
      [{ metadata: { plan: "pro" } }, "a1"],
      [{ waiting: true }, "a2"],
      [{ enqueuedFrom: past, enqueuedBefore: future }, "b2,b1,a2,a1"],
      [{ changedBefore: future }, "b2,b1,a2,a1"],
      [{ changedBefore: past }, ""],
      ...[{ enqueuedFrom: future }, { enqueuedBefore: past }, { owner: "x" }, { workerId: "x" }].map((f) => [
        f,
        "",
      ]),
    ] as [Filter, string][])
      expect(await selected(filter), json(filter)).toBe(ids);
    expect(await c.explain("a2")).toMatchObject({
      text: expect.stringContaining("wait"),
      waiting: { count: 1, ids: ["a1"] },
    });
    expect(await c.failureReasons()).toMatchObject({
      groups: [{ function: "soldOut", reason: "SOLD_OUT", tasks: 2, last: { message: "none left" } }],
    });

    await expect(c.deleteTasks({})).rejects.toMatchObject({ reason: "FILTER" });
    await expect(c.deleteTasks({ key: "", state: "failed" })).rejects.toThrow("would select all");
    await expect(c.deleteTasks({ metadata: {}, state: "failed" })).rejects.toThrow("invalid metadata");
    await expect(c.deleteTasks({ key: "k", state: 0 as never })).rejects.toThrow("invalid state");
    await expect(c.deleteTasks({ key: "k", dryRun: true } as Filter)).rejects.toThrow("second argument");
    expect(await c.deleteTasks({ key: "k" }, { dryRun: true })).toMatchObject({ matched: 1, changed: 0 });
    expect(await c.deleteTasks({ key: "k" })).toMatchObject({ matched: 1, changed: 1 });
    expect(await c.cancelTasks({ function: "none" })).toMatchObject({ matched: 1, changed: 1 });
    expect(await c.retryTasks({ key: "k" })).toEqual({
      matched: 1,
      changed: 1,
      ordered: 0,
      dependents: { retried: 0, left: 1 },
    });
    expect([await selected({ key: "k" }), await selected({ state: "queued" })]).toEqual(["a1", "a1"]);
  });

  test("retry counts the dependents that it leaves", async () => {
    const c = await start();
    await c.enqueue("none", "", { id: "a" });
    await c.enqueue("none", "", { id: "b", after: "a" });
    await c.enqueue("none", "", { id: "c", after: "b" });
    await c.cancel("a");
    await expect(c.wait("c")).rejects.toMatchObject({ reason: "DEPENDENCY_FAILED" });
    const { dependents } = await c.retry("a");
    expect(dependents).toEqual({ retried: 0, left: 2, incomplete: false, continueIds: ["a"] });
    expect(await c.retry("c")).not.toHaveProperty("dependents");
  });

  test("watchAll continues from a position", async () => {
    const c = await start();
    await c.enqueue("none", "", { id: "a" });
    let after = "";
    for await (const { state, position } of c.watchAll({ after: "1" })) {
      after = position;
      if (state === "cancelled") break;
      await c.cancel("a");
    }
    await c.run("echo", "", { id: "b" });
    const changes = c.watchAll({ after });
    for await (const change of changes) if (change.id === "b") return expect(change.state).toBe("succeeded");
    expect.unreachable();
  });

  test("output comes while the task runs, and again for a late reader", async () => {
    const g = gate();
    const c = await start({
      async talk(task, context) {
        await context.emit("one ");
        context.log("a line");
        context.progress(50, "half");
        await g.handler(task, context);
        await context.emit(json({ n: 2 }));
        return "done";
      },
    });
    const id = await c.enqueue("talk", "");
    const items: OutputItem[] = [];
    for await (const item of c.output(id)) {
      if (items.push(item) < 3 || item.kind !== "progress") continue;
      await expect.poll(async () => (await c.get(id)).progress).toEqual({ percent: 50, message: "half" });
      expect(await all(c.output(id, { follow: false }))).toHaveLength(3);
      await expect(all(c.output(id, { signal: AbortSignal.timeout(20) }))).rejects.toMatchObject({
        name: "TimeoutError",
      });
      g.release();
    }
    const expected = ["1:1 data one ", "1:2 log a line", "1:3 progress half", '1:4 data {"n":2}'];
    expect(shown(items)).toEqual(expected);
    expect([items[2]!.percent, items[3]!.json()]).toEqual([50, { n: 2 }]);
    expect(items.some(({ restarted, skipped }) => restarted || skipped)).toBe(false);
    expect(shown(await all(c.output(id)))).toEqual(expected);
    expect(shown(await all(c.output(id, { after: "1:1", kinds: ["data", "log"] })))).toEqual([
      expected[1],
      expected[3],
    ]);
    await expect(all(c.output("none"))).rejects.toMatchObject({ reason: "TASK_NOT_FOUND" });
    await expect(all(c.output(id, { after: "soon" }))).rejects.toMatchObject({ reason: "AFTER" });
    await expect(all(c.output(id, { kinds: ["logs" as "log"] }))).rejects.toThrow("invalid kind");
  });

  test.each(["second", ""])("a later attempt restarts the output, with the data %j", async (last) => {
    const c = await start({
      async twice(task, { emit }) {
        if (task.attempt > 1) return last ? emit(last).then(soldOut) : soldOut();
        await emit(Buffer.from("first é").subarray(0, -1));
        throw new Retry("again", { after: 1 });
      },
    });
    const id = await c.enqueue("twice", "");
    for (const reader of ["early", "late"]) {
      let text = "";
      for await (const item of c.output(id)) text = (item.restarted ? "" : text) + item.text();
      expect(text, reader).toBe(last);
    }
  });

  test("text that is split inside a character comes out whole, also from any position", async () => {
    const text = "\ufeffa é 語 😀";
    const c = await start({
      async bytes(task, { emit, log }) {
        for (const byte of task.bytes()) await emit(Uint8Array.of(byte)).then(() => log("between"));
      },
    });
    const id = await c.enqueue("bytes", text);
    const joined = (items: OutputItem[]) => items.map((item) => item.text()).join("");
    const items = await all(c.output(id, { kinds: ["data"] }));
    expect(Buffer.concat(items.map((item) => item.bytes()))).toEqual(Buffer.from(text));
    for (const [i, { position: after }] of items.entries())
      expect(
        joined([...items.slice(0, i + 1), ...(await all(c.output(id, { after, kinds: ["data"] })))]),
      ).toBe(text);
  });

  test("a schedule is stored, keeps its pause, and can be triggered", async () => {
    const c = await start();
    const schedules = new Schedules(c);
    const yearly = { id: "s", cron: "@yearly", task: { function: double, input: 4 } };
    await schedules.put(yearly, { ifVersion: "new" });
    await expect(schedules.put(yearly, { ifVersion: "new" })).rejects.toMatchObject({
      reason: "SCHEDULE_CHANGED",
    });
    await schedules.pause("s", { note: "outage" });
    expect(await schedules.put(yearly)).toMatchObject({ paused: true, note: "outage" });
    expect((await c.wait((await schedules.trigger("s")).taskId!)).json()).toBe(8);
    expect(await all(schedules.list())).toMatchObject([{ id: "s", lastRuns: [{ cause: "manual" }] }]);
    await schedules.delete("s");
    await expect(schedules.resume("s")).rejects.toMatchObject({ reason: "SCHEDULE_NOT_FOUND" });
  });
});
