import { defineFunction, Schedules, type Schedule } from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import { describe, expect, test } from "vitest";
import { all, balancer, client, echo, worker } from "./setup.js";

const HOUR = 3_600_000;
const yearly = { id: "s", cron: "@yearly", task: { function: "echo", input: "hi" } };

describe.each(["grpc", "http"] as const)("schedules by %s", (port) => {
  async function start() {
    const b = await balancer();
    const c = client(b[port], port);
    return { b, c, schedules: new Schedules(c) };
  }

  test("every field comes back, and what get returns can be put again", async () => {
    const { schedules } = await start();
    const task = { function: "f", metadata: { a: "b" }, key: "k", priority: 2, maxAttempts: 4 };
    const times = { attemptTimeout: 1000, timeToLive: HOUR, retention: 2 * HOUR, failedRetention: 3 * HOUR };
    const backoff = { initial: 200, multiplier: 3, maximum: 5000, jitter: 0.5 };
    const schedule: Required<Omit<Schedule, "fromStart">> = {
      id: "s",
      task: { ...task, ...times, backoff, onFinish: { function: "g", metadata: { c: "d" } } },
      cron: ["30 2 * * *"],
      every: HOUR,
      offset: 60_000,
      timeZone: "Europe/Madrid",
      startAt: new Date("2100-01-01"),
      endAt: new Date("2101-01-01"),
      jitter: 5000,
      overlap: "queue-one",
      catchUp: "all",
      catchUpWindow: HOUR,
      paused: true,
      note: "for later",
      pauseAfterFailures: 3,
      runsLeft: 7,
    };
    await schedules.put({ ...schedule, task: { ...schedule.task, input: "hi" } }, { ifVersion: "new" });
    const stored = await schedules.get("s");
    expect(stored).toMatchObject({ ...schedule, version: 1 });
    const again = await schedules.put({ ...stored, note: "changed" }, { ifVersion: 1 });
    expect(again).toMatchObject({ ...schedule, note: "changed", version: 2 });
    expect(Buffer.from(again.task.input!).toString()).toBe("hi");
    for (const ifVersion of [1, "new"] as const)
      await expect(schedules.put(stored, { ifVersion })).rejects.toMatchObject({
        reason: "SCHEDULE_CHANGED",
      });
    const [listed] = await all(schedules.list());
    await expect(schedules.put(listed!)).rejects.toThrow("its payload would be lost");
    await schedules.delete("s");
    await expect(schedules.get("s")).rejects.toMatchObject({ reason: "SCHEDULE_NOT_FOUND" });
  });

  test("a trigger and a backfill run the task", async () => {
    const { b, c, schedules } = await start();
    worker(b.grpc, { echo });
    const typed = defineFunction<number[], number[]>("echo");
    await schedules.put({ ...yearly, task: { function: typed, input: [1] } });
    const run = await schedules.trigger("s", { requestId: "once" });
    expect(run).toMatchObject({ cause: "manual", status: "enqueued" });
    expect((await schedules.trigger("s", { requestId: "once" })).taskId).toBe(run.taskId);
    expect((await c.wait(run.taskId!)).json()).toEqual([1]);
    expect((await c.explain(run.taskId!)).schedule).toEqual({ id: "s", time: run.time });
    const period = { from: new Date("2020-01-01"), to: new Date("2022-01-01") };
    expect(await schedules.backfill("s", { ...period, overlap: "allow" })).toBe(3);
    await expect.poll(() => all(c.list({ idPrefix: "s@", state: "succeeded" }))).toHaveLength(4);
  });

  test("a put keeps a pause, unless it has the option resume", async () => {
    const { schedules } = await start();
    await schedules.put(yearly);
    expect(await schedules.pause("s", { note: "outage" })).toMatchObject({ paused: true, nextTimes: [] });
    expect(await schedules.put(yearly, { resume: false })).toMatchObject({ paused: true, note: "outage" });
    expect((await schedules.resume("s")).nextTimes).toHaveLength(5);
    await schedules.pause("s");
    expect((await schedules.put(yearly)).paused).toBe(true);
    expect((await schedules.put(yearly, { resume: true })).paused).toBe(false);
  });

  test.each(["balancer", "fake"])("in the %s, a repeated limit does not raise the count", async (kind) => {
    const schedules = kind === "fake" ? new Schedules(new FakeClient()) : (await start()).schedules;
    const put = async (runsLeft: number, ifVersion?: number, cron = "0 0 1 1 *") =>
      (await schedules.put({ id: "s", task: yearly.task, cron, runsLeft }, { ifVersion })).runsLeft;
    expect([await put(3), await put(1, 1), await put(3), await put(5)]).toEqual([3, 1, 1, 5]);
    expect([await put(2, 4), await put(5, undefined, "0 0 2 1 *")]).toEqual([2, 5]);
  });

  test("with fromStart, the intervals begin at the start", async () => {
    const { schedules } = await start();
    const timing = { every: "7h", startAt: new Date("2100-03-04T05:06:07.250Z"), fromStart: true } as const;
    const expected = [new Date("2100-03-04T05:06:08Z"), new Date("2100-03-04T12:06:08Z")];
    expect(await schedules.preview(timing, { count: 2 })).toEqual(expected);
    const { nextTimes } = await schedules.put({ id: "s", task: yearly.task, ...timing });
    expect(nextTimes.slice(0, 2)).toEqual(expected);
  });

  test("an invalid schedule is refused with the remedy", async () => {
    const { schedules } = await start();
    for (const [change, message] of [
      [{ fromStart: true }, "needs every and startAt"],
      [{ fromStart: true, every: "1h", offset: 0, startAt: new Date() }, "pass one of them"],
      [{ overlap: "queue" }, '"queue-one"'],
      [{ resume: true }, "second argument"],
      [{ task: undefined }, "pass an object with function"],
      [{ task: { function: "f", delay: 1 } }, "the schedule sets"],
      [{ cron: "61 * * * *" }, "61"],
    ] as const)
      await expect(schedules.put({ ...yearly, ...change } as never)).rejects.toThrow(message);
    expect(await all(schedules.list())).toEqual([]);
  });
});
