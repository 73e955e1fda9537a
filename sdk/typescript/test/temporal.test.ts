/// <reference lib="esnext.temporal" />

import {
  createClient,
  defineJob,
  Limits,
  Retry,
  Schedules,
  Snooze,
  Worker,
  type Client,
  type TaskInfo,
} from "@reparto/sdk/node";
import { call, FakeClient, startBalancer } from "@reparto/sdk/testing";
import { describe, expect, expectTypeOf, test } from "vitest";
import { all, balancer, client, logger, node } from "./setup.js";

const HOUR = 3_600_000;
const duration = (text: string) => Temporal.Duration.from(text);
const day = Temporal.Now.plainDateISO().add({ days: 30 });
const noon = Temporal.ZonedDateTime.from(`${day}T12:00[+02:00]`);
const NOON = new Date(`${day}T10:00Z`);

describe.each(["grpc", "http", "fake"] as const)("Temporal by %s", (port) => {
  async function start(): Promise<Client> {
    return port === "fake" ? new FakeClient() : client((await balancer())[port], port);
  }

  test("a task takes times and durations", async () => {
    const c = await start();
    const job = defineJob("f", { timeToLive: duration("P1W1DT1H"), backoff: { initial: duration("PT2S") } });
    const lifeOf = ({ runAt, expiresAt }: TaskInfo) => [runAt, expiresAt!.getTime() - runAt!.getTime()];
    const id = await c.enqueue(job, null, { runAt: noon });
    expect(lifeOf(await c.get(id))).toEqual([NOON, 193 * HOUR]);

    const later = { runAt: noon.toInstant().add({ hours: 1 }), timeToLive: duration("PT1.5S") };
    expect(lifeOf(await c.reschedule(id, later))).toEqual([new Date(NOON.getTime() + HOUR), 1500]);

    const passed = await c.enqueue(job, null, { delay: duration("-PT1H"), expiresAt: noon });
    expect(await c.get(passed)).toMatchObject({ state: "queued", expiresAt: NOON });
  });

  test("a filter takes times", async () => {
    const c = await start();
    await c.enqueue("f", "");
    expect(await all(c.list({ enqueuedBefore: noon }))).toHaveLength(1);
    expect(await all(c.list({ enqueuedFrom: noon.toInstant() }))).toHaveLength(0);
  });

  test("a schedule takes them, and returns Dates", async () => {
    const schedules = new Schedules(await start());
    const timing = { every: duration("P1D"), fromStart: true, startAt: noon, endAt: noon.add({ years: 1 }) };
    const stored = await schedules.put({ id: "s", ...timing, task: { function: "f" } });
    expect(stored).toMatchObject({ every: 24 * HOUR, offset: 10 * HOUR, startAt: NOON });
    expectTypeOf(stored.startAt).toEqualTypeOf<Date | undefined>();
  });

  test("limits take durations", async () => {
    const limits = new Limits(await start());
    await limits.set("f", { rate: { count: 5, per: duration("PT1M") } });
    expect(await limits.get("f")).toMatchObject({ rate: { count: 5, per: 60_000 } });
  });
});

test("steps, waits and the fake's clock take durations", async () => {
  let tries = 0;
  const fake = new FakeClient({ logger }).task("f", async (_, { step, sleep, receive }) => {
    const options = { attempts: 2, backoff: duration("PT2H"), timeout: duration("PT1M") };
    await step("flaky", () => (++tries === 1 ? Promise.reject(new Error("busy")) : null), options);
    await sleep("pause", duration("P1D"));
    await receive("answer", "never", { timeout: duration("PT1H") });
  });
  const id = await fake.enqueue("f", "");
  await fake.advance(duration("PT1H59M"));
  expect(tries).toBe(1);
  await fake.advance(duration("P1DT1H"));
  expect([tries, (await fake.get(id)).state]).toEqual([2, "scheduled"]);
  await fake.advance(duration("PT2M"));
  await expect(fake.wait(id, { wait: duration("PT1M") })).rejects.toThrow("has timed out");
});

test("a duration is rounded up to a millisecond, and one that has passed means now", () => {
  expect(new Retry("", { after: duration("PT0.001000001S") }).after).toBe(2);
  expect(new Snooze(duration("-P1D")).after).toBe(1);
});

test("what has no fixed length or no zone is refused with the reason", async () => {
  const fake = new FakeClient();
  const cases: [object, string][] = [
    [{ delay: duration("P1M") }, 'invalid delay "P1M": months and years have no fixed length'],
    [{ retention: duration("P1Y") }, "no fixed length"],
    [{ retention: duration("-P1M") }, "no fixed length"],
    [{ timeToLive: duration("-PT1H") }, "invalid timeToLive"],
    [{ delay: noon }, "invalid delay"],
    [{ runAt: noon.toPlainDateTime() }, "a Temporal.PlainDateTime has no time zone"],
    [{ runAt: noon.toPlainDate() }, "a Temporal.PlainDate has no time zone"],
    [{ runAt: duration("PT1H") }, "invalid runAt"],
    [{ backoff: duration("PT1H") }, "pass an object with initial"],
    [duration("PT1H"), "pass an object with"],
  ];
  for (const [options, message] of cases)
    await expect(fake.enqueue("f", "", options)).rejects.toThrow(message);
  // @ts-expect-error -- the compiler refuses a time without a zone too
  await expect(fake.enqueue("f", "", { runAt: noon.toPlainDateTime() })).rejects.toThrow();
});

test("the SDK works without the global Temporal", async () => {
  const program = `delete globalThis.Temporal;
    await import("@reparto/sdk");
    const { FakeClient } = await import("@reparto/sdk/testing");
    await new FakeClient().enqueue("f", "", { runAt: new Date(), timeToLive: "1h" });`;
  const { ended, output } = node("--input-type=module", "--eval", program);
  expect([await ended, output()]).toEqual([0, ""]);
});

test("await using ends a client, a worker and a test balancer", async () => {
  async function use() {
    await using b = await startBalancer();
    await using c = createClient({ balancer: b.grpc, logger, connectTimeout: duration("PT90S") });
    await using w = new Worker({ balancer: b.grpc, logger, drainTimeout: duration("PT90S") });
    const ran = w.task("f", () => "done").run();
    expect((await c.submit("f", "", { timeout: duration("PT90S") })).text()).toBe("done");
    return { b, c, ran };
  }
  const { b, c, ran } = await use();
  await ran;
  await expect(c.submit("f", "")).rejects.toMatchObject({ reason: "CLIENT_CLOSED" });
  await expect(fetch(b.http)).rejects.toThrow();
});

test("await using leaves the client open that handlers share", async () => {
  await using fake = new FakeClient().task("f", async (_, context) => {
    await using shared = context.client;
    await shared.enqueue("g", "");
  });
  await fake.run("f", "");
  await fake.run("f", "");
  expect(await all(fake.list({ function: "g" }))).toHaveLength(2);
});

test("call takes each kind of time, and gives the handler Dates", async () => {
  const date = new Date(1_800_000_000_123);
  const instant = Temporal.Instant.fromEpochMilliseconds(date.getTime());
  const times = (overrides: Parameters<typeof call>[2]) =>
    call((task, context) => [task.enqueuedAt, context.deadline], "", overrides);
  for (const time of [date, instant, instant.toZonedDateTimeISO("Asia/Tokyo")])
    expect(await times({ enqueuedAt: time, deadline: time })).toEqual([date, date]);
  await expect(times({ deadline: day as never })).rejects.toThrow("has no time zone");
});
