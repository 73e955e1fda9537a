import { Fail, Retry, Worker, type HandlerOptions } from "@reparto/sdk/node";
import { expect, test } from "vitest";
import { scripted } from "./scripted.js";
import { balancer, client, logger } from "./setup.js";

class Busy extends Error {}

/** Returns a function that has a handler throw a value, and returns the failure. */
async function thrower(options?: HandlerOptions) {
  const { worker, assign, warnings } = await scripted();
  let next: unknown;
  worker.task("f", () => Promise.reject(next), options);
  async function failureOf(thrown: unknown, attempt = 1) {
    next = thrown;
    return (await assign("f", { countedAttempt: attempt }).result()).failure!;
  }
  return { failureOf, warnings };
}

test("a stack has the chain of causes, within 8 KiB", async () => {
  const { failureOf } = await thrower();
  const stackOf = async (thrown: unknown) => (await failureOf(thrown)).stack;
  const members = new AggregateError([new RangeError("first"), "second"], "both");
  expect(await stackOf(new TypeError("outer", { cause: members }))).toMatch(
    /^TypeError: outer\n +at .*failures\.test\.ts:\d+.*Caused by: AggregateError: both\n.*RangeError: first\n +at .*string: second$/s,
  );
  expect(await stackOf({ code: 7 })).toBe("a thrown object: an object with the fields code");
  expect(await stackOf(null)).toBe("a thrown null: null");
  expect(await stackOf(new Proxy({}, { get: () => expect.unreachable() }))).toContain("can't be converted");

  const loop = new Error("loop");
  loop.cause = loop;
  expect(await stackOf(loop)).not.toContain("Caused by");

  let long = new Error("root");
  for (let i = 0; i < 50; i++) long = new Error("€".repeat(90_000), { cause: long });
  const stack = await stackOf(long);
  expect(Buffer.byteLength(stack)).toBeLessThanOrEqual(8192);
  expect(stack).toMatch(/43 more errors.*Caused by: Error: root\n +at .*failures\.test\.ts/s);
});

test("an unexpected error is logged as text, and a verdict is not", async () => {
  const { failureOf, warnings } = await thrower();
  await failureOf(new Fail("NO", "refused"));
  await failureOf(new Error("wrapped", { cause: new Retry("later") }));
  await failureOf(new TypeError("bad \x1b[2J"));
  expect(warnings).toEqual([
    expect.stringMatching(/^f has failed for task t3, attempt 1: TypeError: bad \ufffd\[2J\n +at .*failures/),
  ]);
});

test("retryOn and backoff decide which errors ask for a retry, and when", async () => {
  const isOverload = (error: unknown) => (error as { response: { status: number } }).response.status === 503;
  const { failureOf } = await thrower({
    retryOn: [Busy, isOverload],
    backoff: { initial: "1s", multiplier: 3, maximum: "5s" },
  });
  const cases: [unknown, number, boolean, bigint][] = [
    [new Busy(), 1, true, 1000n],
    [new Error("outer", { cause: new Busy() }), 2, true, 3000n],
    [{ response: { status: 503 } }, 5000, true, 5000n],
    [new Retry("no wait of its own"), 2, true, 3000n],
    [new Retry("its own wait", { after: 7 }), 2, true, 7n],
    [new Fail("NO", "final", { cause: new Busy() }), 1, false, 0n],
    [new TypeError("a bug"), 1, false, 0n],
  ];
  for (const [thrown, attempt, retry, retryAfterMs] of cases)
    expect(await failureOf(thrown, attempt), String(thrown)).toMatchObject({ retry, retryAfterMs });
});

test("mistakes in a policy are named", () => {
  const offer = (options: object) => () => new Worker().task("f", () => {}, options);
  expect(offer({ retryOn: "Busy" })).toThrow("invalid retryOn");
  expect(offer({ retryOn: async () => false })).toThrow("async");
  expect(offer({ retryon: Busy })).toThrow("did you mean retryOn?");
  expect(offer({ backoff: { jitter: 2 } })).toThrow("invalid backoff.jitter");
  expect(() => new Worker().use(undefined as never)).toThrow("invalid middleware");
});

test("middleware runs in order around each attempt, inside the policy", async () => {
  const b = await balancer();
  const seen: string[] = [];
  await using w = new Worker({ balancer: b.grpc, logger, onError: (error) => seen.push(`hook ${error}`) });
  w.use(async (task, _, next) => (seen.push(`outer ${task.attempt}`), `[${await next()}]`));
  w.task("f", (task) => (task.attempt < 2 ? JSON.parse("{") : "done"), { retryOn: Busy });
  w.use((_, __, next) => next().catch(() => Promise.reject(new Busy("translated"))));
  void w.run();
  expect((await client(b.grpc).run("f", "")).text()).toBe("[done]");
  expect(seen).toEqual(["outer 1", "hook Error: translated", "outer 2"]);
  expect(() => w.use(() => {})).toThrow("before run()");
});
