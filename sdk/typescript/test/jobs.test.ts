import { once } from "node:events";
import { runInNewContext } from "node:vm";
import {
  defineJob,
  Fail,
  outboxRow,
  Schedules,
  Worker,
  type Client,
  type EnqueueOptions,
  type JobOptions,
  type TaskContext,
} from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import { describe, expect, expectTypeOf, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { all, balancer, client, logger } from "./setup.js";

const MARK = "reparto-default-failed-retention";
const DEFAULTS = {
  task_id: "a",
  max_attempts: 20,
  attempt_timeout: "1800s",
  failed_retention: "604800s",
  metadata: { [MARK]: "604800" },
  backoff: { initial: "1s", maximum: "3600s", jitter: 0.2 },
};

test.each<[JobOptions, EnqueueOptions, object]>([
  [{}, {}, {}],
  [{ backoff: {}, failedRetention: 0 }, { maxAttempts: undefined }, {}],
  [{ backoff: { initial: "5s" } }, {}, { backoff: { initial: "5s", maximum: "3600s" } }],
  [{ backoff: { initial: "1h" } }, {}, { backoff: { initial: "3600s", maximum: "86400s" } }],
  [
    { backoff: { initial: "5s" } },
    { backoff: { jitter: 0 } },
    { backoff: { initial: "1s", maximum: "3600s" } },
  ],
  [
    { retention: "1h" },
    { retention: "10d" },
    { retention: "864000s", failed_retention: "864000s", metadata: { [MARK]: "864000" } },
  ],
  [{ failedRetention: "7d" }, {}, { metadata: undefined }],
  [{}, { failedRetention: "7d" }, { metadata: undefined }],
  [{ timeToLive: "1h" }, { expiresAt: new Date("2040-01-01") }, { expire_time: "2040-01-01T00:00:00Z" }],
  [{ maxAttempts: 2, priority: 1 }, { maxAttempts: 4 }, { max_attempts: 4, priority: 1 }],
])("a job with %j, enqueued with %j", (defined, called, differences) => {
  const row = outboxRow(defineJob<number>("mail", defined), 1, { id: "a", ...called });
  expect(JSON.parse(row.args[2])).toEqual({ ...DEFAULTS, ...differences });
});

test.each([
  ["many entries", Object.fromEntries(Array.from({ length: 64 }, (_, n) => [`key${n}`, ""]))],
  ["many bytes", { a: "é".repeat(8191) }],
])("metadata with %s gets no mark that the outbox would refuse", (_, metadata) => {
  const row = outboxRow(defineJob<number>("mail"), 1, { id: "a", metadata });
  expect(JSON.parse(row.args[2])).toEqual({ ...DEFAULTS, metadata });
});

test("the fake hides the mark, and joins a repeat without it", async () => {
  const [fake, mail] = [new FakeClient(), defineJob<number>("mail")];
  await fake.enqueue(mail, 1, { id: "a" });
  await fake.enqueue(mail, 1, { id: "a", failedRetention: "1d" });
  expect((await fake.get("a")).metadata).toEqual({});
});

test.each<[object, string]>([
  [{ attempts: 3 }, "did you mean maxAttempts?"],
  [{ delay: 5 }, "pass it when you enqueue the job"],
  [{ maxAttempts: 0 }, "invalid maxAttempts"],
  [{ backoff: 5000 }, "invalid options of backoff"],
  [{ backoff: { type: "fixed" } }, 'backoff has no option "type"'],
  [{ retention: "soon" }, "invalid retention"],
])("defineJob refuses %j", (options, message) => {
  expect(() => defineJob("mail", options)).toThrow(message);
});

test("a job with a result keeps its defaults in the outbox", async () => {
  const double = defineJob<number, number>("double", { output: true });
  const row = outboxRow(double, 2, { id: "a" });
  expect(JSON.parse(row.args[2])).toEqual(DEFAULTS);
  const fake = new FakeClient().task(double, (task) => 2 * task.json());
  await fake.relay([row]);
  expect((await fake.wait("a", { function: double })).json()).toBe(4);
});

describe.each([false, true])("in the fake, with keepFailures %s", (keepFailures) => {
  const tries = { attempts: 3, backoff: "2s" } as const;

  test.each<[string, (context: TaskContext, pay: () => never) => Promise<unknown>]>([
    ["a step", ({ step }, pay) => step("pay", pay, tries)],
    ["a step with a long name", ({ step }, pay) => step("p".repeat(128), pay, tries)],
    ["a nested step", ({ step }, pay) => step("outer", () => step("pay", pay, tries))],
    ["a parallel step", ({ step }, pay) => Promise.all([step("pay", pay, tries), step("mail", () => 1)])],
  ])("%s that keeps failing ends its job, whose clean-up runs", async (_, body) => {
    const order = defineJob<null>("order", { maxAttempts: 2 });
    const pay = vi.fn((): never => {
      throw new Error("down");
    });
    const fake = new FakeClient({ logger, keepFailures }).task("release", () => "");
    fake.task(order, async (_task, context) => {
      await context.onAbort("undo", "release", "");
      await body(context, pay);
    });
    await fake.enqueue(order, null);
    await fake.advance("1m");
    expect(pay).toHaveBeenCalledTimes(6);
    expect(fake.recorded.map(({ state }) => state)).toEqual(["failed", "succeeded"]);
  });
});

describe.each(["grpc", "http", "fake"] as const)("with the %s client", (kind) => {
  const quick = defineJob("quick", { input: z.string(), maxAttempts: 4, backoff: { initial: 1 } });

  async function serve(offer: (worker: Worker) => unknown): Promise<Client> {
    if (kind === "fake") {
      const worker = new Worker({ logger });
      offer(worker);
      return new FakeClient().serve(worker);
    }
    const ports = await balancer();
    const worker = new Worker({ balancer: ports.grpc, logger, drainTimeout: 1 });
    offer(worker);
    worker.run().catch(() => undefined);
    onTestFinished(() => worker.stop());
    return client(ports[kind], kind);
  }

  test("every way to store a job gives it its options", async () => {
    const mail = defineJob<number>("mail", { priority: 2, onFinish: { function: "ended" } });
    const tasks = await serve((worker) => {
      worker.task(mail, () => undefined);
      worker.task("parent", async (_, { call }) => (await call("child", mail, 1)).json());
    });
    const step = { function: mail, input: 1 };
    await tasks.run("parent", "");
    await tasks.enqueue(mail, 1);
    await tasks.enqueueAll([step]);
    await tasks.chain([step, step]);
    await tasks.mapJoin(mail, [1], step);
    const schedules = new Schedules(tasks);
    await schedules.put({ id: "rare", cron: "0 0 29 2 *", task: step });
    await schedules.trigger("rare");

    await expect.poll(() => all(tasks.list({ function: "ended" }))).toHaveLength(8);
    const stored = await all(tasks.list({ function: "mail" }));
    expect(stored).toMatchObject(Array(8).fill({ state: "succeeded", priority: 2 }));
  });

  test("a job retries whatever is thrown, also if it was submitted", async () => {
    const thrown: unknown[] = [runInNewContext("new Error()"), { code: 57014 }, undefined];
    const attempts: number[] = [];
    const tasks = await serve((worker) =>
      worker.task(quick, ({ attempt }) => {
        attempts.push(attempt);
        if (attempt <= thrown.length) throw thrown[attempt - 1];
      }),
    );
    await tasks.run(quick, "");
    await tasks.submit(quick, "");
    expect(attempts).toEqual([1, 2, 3, 4, 1, 2, 3, 4]);
  });

  test("a Fail, an invalid payload, a failed child and an error outside retryOn are final", async () => {
    const tasks = await serve((worker) => {
      worker.task(quick, async (task, { call }) => {
        if (task.json() === "parent") await call("child", quick, "");
        throw new Fail("REFUSED");
      });
      worker.task(defineJob("narrow"), () => Promise.reject(new TypeError()), { retryOn: RangeError });
    });
    for (const [name, payload, reason] of [
      ["quick", '""', "REFUSED"],
      ["quick", "7", "INVALID_PAYLOAD"],
      ["quick", '"parent"', "DEPENDENCY_FAILED"],
      ["narrow", "", "HANDLER_ERROR"],
    ] as const) {
      await expect(tasks.run(name, payload, { id: reason })).rejects.toMatchObject({ reason });
      const { attempts } = await tasks.get(reason);
      expect(attempts.filter(({ failure }) => failure?.reason === reason)).toHaveLength(1);
    }
  });

  test("a callback learns how its job has ended", async () => {
    const tracked = defineJob<string>("tracked", {
      maxAttempts: 1,
      onFinish: { function: "ended", metadata: { table: "jobs" } },
    });
    const seen: Record<string, unknown> = {};
    const tasks = await serve((worker) => {
      worker.task(tracked, async (task, { signal }) => {
        if (task.json() === "fail") throw new Fail("REFUSED", "no");
        if (task.json() === "hang") await once(signal, "abort");
      });
      worker.task("parent", async (_, { start }) => (await start("child", tracked, "", { delay: "1h" })).id);
      worker.task(defineJob("ended"), ({ id, metadata }) => {
        seen[id.replace(/@finish-[\da-f]{16}$/, "")] = metadata;
      });
    });
    const traceparent = `00-${"1".repeat(32)}-${"2".repeat(16)}-01`;
    await tasks.enqueue(tracked, "", { id: "good", metadata: { traceparent, own: "x" } });
    await tasks.enqueue(tracked, "fail", { id: "bad" });
    await tasks.enqueue(tracked, "", { id: "next", after: "bad" });
    await tasks.enqueue(tracked, "", { id: "last", after: "next" });
    await tasks.enqueue(tracked, "hang", { id: "slow", attemptTimeout: 50 });
    await tasks.enqueue(tracked, "hang", { id: "late", timeToLive: "1s" });
    await tasks.cancel(await tasks.enqueue(tracked, "", { id: "unwanted", delay: "1h" }));
    const child = (await tasks.run("parent", "", { id: "parent" })).text();
    await expect.poll(() => Object.keys(seen)).toHaveLength(8);

    const cause = {
      "finished-cause-task-id": "bad",
      "finished-cause-state": "FAILED",
      "finished-cause-reason": "REFUSED",
    };
    const ends: [string, string, string?, unknown?, object?][] = [
      ["good", "SUCCEEDED", undefined, undefined, { traceparent }],
      ["bad", "FAILED", "REFUSED", "no"],
      ["next", "CANCELLED", "DEPENDENCY_FAILED", "its dependency bad is FAILED: REFUSED: no", cause],
      [
        "last",
        "CANCELLED",
        "DEPENDENCY_FAILED",
        "its dependency next did not run, because task bad is FAILED: REFUSED: no",
        cause,
      ],
      // The message comes from the worker or the balancer, whichever notices the timeout first.
      ["slow", "FAILED", "ATTEMPT_TIMEOUT", expect.any(String)],
      ["late", "EXPIRED", "TASK_EXPIRED", "the task's time to live has passed"],
      ["unwanted", "CANCELLED", "TASK_CANCELLED", "the task was cancelled"],
      [child, "CANCELLED", "PARENT_FINISHED", "its parent parent has ended"],
    ];
    for (const [id, state, reason, message, more] of ends)
      expect(seen[id]).toEqual({
        table: "jobs",
        "finished-task-id": id,
        "finished-function": "tracked",
        "finished-state": state,
        "finished-reason": reason,
        "finished-message": message,
        ...more,
      });
  });

  test("a job that returns its error fails, and a generator is refused", async () => {
    const tasks = await serve((worker) => {
      expect(() => worker.task(quick, async function* () {})).toThrow("remove the *");
      worker.task(quick, () => new Fail("NO_STOCK", "sold out"));
    });
    await expect(tasks.run(quick, "")).rejects.toThrow("throw it");
  });

  test("a job with a result is retried, and each reader gets the result with its type", async () => {
    const double = defineJob<number, number>("double", { output: true, backoff: { initial: 1 } });
    const dated = defineJob("dated", { input: z.number(), output: z.coerce.date() });
    const sum = defineJob<null, number>("sum", { output: true });
    const tasks = await serve((worker) => {
      worker.task(double, (task) => (task.attempt > 3 ? 2 * task.json() : Promise.reject(new Error("down"))));
      worker.task(
        dated,
        async (task, { call }) => new Date((await call("child", double, task.json())).json()),
      );
      worker.task(sum, (task) => task.results(double).reduce((a, b) => a + b));
    });
    const resultOf = async (id: string) => (await tasks.wait(id, { function: double })).json();
    const step = { function: double, input: 1 };
    const schedules = new Schedules(tasks);
    await schedules.put({ id: "rare", cron: "0 0 29 2 *", task: step });

    const date = (await tasks.run(dated, 4)).json();
    expect(date).toEqual(new Date(8));
    expect((await tasks.submit(double, 1)).json()).toBe(2);
    expect(await resultOf((await tasks.enqueueAll([step]))[0]!)).toBe(2);
    expect(await resultOf(await tasks.chain([step, double]))).toBe(4);
    expect(await resultOf(await tasks.mapJoin(double, [1, 2], sum))).toBe(6);
    expect(await resultOf((await schedules.trigger("rare")).taskId!)).toBe(2);
    expectTypeOf(date).toEqualTypeOf<Date>();
    expectTypeOf(resultOf).returns.resolves.toEqualTypeOf<number>();
    // @ts-expect-error -- the handler must return the declared type
    new Worker().task(double, () => "two");
  });

  test("a result that can't be encoded ends its job without a retry", async () => {
    const big = defineJob<null, Set<number>>("big", { output: true, backoff: { initial: 1 } });
    const tasks = await serve((worker) => worker.task(big, () => new Set([7])));
    await expect(tasks.run(big, null, { id: "a" })).rejects.toThrow("can't encode the job's result");
    expect((await tasks.get("a")).attempts).toHaveLength(1);
  });

  test("what a job returns is dropped, even if JSON has no form for it", async () => {
    const tasks = await serve((worker) => {
      worker.task(quick, () => new Set([7]));
      worker.task("count", (task) => String(task.results(quick).length));
    });
    const result = await tasks.run(quick, "", { id: "a" });
    expect([result.size, result.json()]).toEqual([0, undefined]);
    expect((await tasks.run("count", "", { after: "a" })).text()).toBe("1");
  });
});
