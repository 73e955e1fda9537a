// When a wait unwinds a handler, and what that does to its other branches.

import { setImmediate } from "node:timers/promises";
import { expect, test } from "vitest";
import { Fail, Retry } from "../src/worker/fail.js";
import type { RunContext } from "../src/worker/steps/api.js";
import { Effects, simulate } from "./simulated-run.js";
import { pause } from "./virtual-time.js";

const down = () => new Retry("down", { after: 1 });
const unanswered = { onChild: () => ({ ms: Infinity }) };

const waits: [string, (context: RunContext) => Promise<unknown>][] = [
  ["an approval", ({ call }) => call("ask", "approve", "", { manual: true })],
  ["a long sleep", ({ sleep }) => sleep("nap", "1h")],
  ["a long sleep in a function", async ({ sleep }) => void (await sleep("nap", "1h"))],
];

test.each(waits)("a branch reaches its step beside %s", async (_, wait) => {
  const passes: number[] = [];
  const run = simulate(async (context, { attempt }) => {
    const mail = pause(900).then(() => context.step("mail", () => passes.push(attempt)));
    await Promise.all([mail, wait(context)]);
  }, unanswered);
  await run.run();
  expect([passes, run.warnings]).toEqual([[1], []]);
});

test("a call that comes too late is named in a warning", async () => {
  const run = simulate(async ({ call, step }) => {
    const mail = pause(1500).then(() => step("mail", () => {}));
    await Promise.allSettled([mail, call("ask", "approve", "", { manual: true })]);
  }, unanswered);
  expect(await run.run()).toBe("stuck");
  expect(run.warnings).toEqual([expect.stringContaining('"mail" came after')]);
});

test("a sequential handler sends no journal, one save for each call, and does not linger", async () => {
  const run = simulate(async ({ step, checkpoint, call, sleep }) => {
    for (let i = 0; i < 3; i++) await step(`step/${i}`, () => pause(5));
    await pause(5);
    await call("child", "f", "");
    await sleep("nap", "1h");
    await checkpoint("cursor", 1);
  });
  expect(await run.run()).toBe("");
  expect(run.saves).toHaveLength(6);
  expect([...run.saves, ...run.outcomes].filter(({ journal }) => journal)).toEqual([]);
  expect(run.slotMs).toBeLessThan(100);
});

test("a wait for an approval sends one save, and then only polls", async () => {
  const run = simulate(waits[0]![1], unanswered);
  await run.run();
  expect(run.saves.filter(({ poll }) => !poll)).toHaveLength(1);
});

test("a failure that escapes beats a sibling's suspension", async () => {
  const fx = new Effects();
  const run = simulate(
    async ({ step, call }) => {
      await Promise.all([step("mail", fx.of("mail", down)), call("child", "f", "")]).finally(() => pause(20));
    },
    { onChild: () => ({ ms: Infinity }) },
  );
  await run.run();
  expect(fx.done).toEqual(["mail", "mail"]);
});

test("a wait that undoes a failure, or that may still win, comes before that failure", async () => {
  const fail = () => Promise.reject(new Fail("NO"));
  const undoing = simulate(({ step, call }) =>
    step("charge", fail).catch(async (error: unknown) => {
      await Promise.allSettled([call("undo", "f", "")]);
      throw error;
    }),
  );
  expect([await undoing.run(), undoing.passes]).toEqual(["failed: NO", 2]);
  const any = simulate(({ step, sleep }) => Promise.any([step("cache", fail), sleep("nap", 100)]));
  expect(await any.run()).toBe("");
});

test("a suspension that is turned into a Fail stays one", async () => {
  const run = simulate(({ sleep }) => sleep("nap", 100).catch(() => Promise.reject(new Fail("WRAPPED"))));
  expect(await run.run()).toBe("");
});

test("a step is saved although its sibling fails, and not if it has caught a suspension", async () => {
  const fx = new Effects();
  const run = simulate(async ({ step, sleep }) => {
    await Promise.all([step("slow", () => pause(50).then(fx.of("slow"))), step("bad", fx.of("bad", down))]);
    return step("outer", () => sleep("nap", 100).then(fx.of("slept"), () => "caught"));
  });
  expect([await run.run(), fx.done]).toEqual(["", ["bad", "slow", "bad", "slept"]]);
});

test("a wait inside a step lets the other steps finish", async () => {
  const fx = new Effects();
  const run = simulate(async ({ step, call }) => {
    const chain = step("a", () => pause(50)).then(() => step("b", fx.of("b")));
    await Promise.all([step("outer", () => call("child", "f", "")), chain]);
  }, unanswered);
  expect([await run.run(), fx.done]).toEqual(["stuck", ["b"]]);
});

test("a step that works beside the loser of its race is saved", async () => {
  const fx = new Effects();
  const run = simulate(({ step, sleep }) =>
    step("outer", async () => {
      await Promise.race([sleep("limit", "30s").then(() => "late"), step("inner", () => {})]);
      await step("next", () => {});
      await pause(5000).then(fx.of("effect"));
    }),
  );
  expect([await run.run(), run.passes, fx.done]).toEqual(["", 1, ["effect"]]);
});

test("a step that awaits the loser of its race is suspended", async () => {
  const run = simulate(({ step, sleep }) =>
    step("outer", async () => {
      const late = sleep("limit", "1h");
      await Promise.race([late, step("inner", () => {})]);
      await late;
    }),
  );
  expect([await run.run(), run.passes]).toEqual(["", 2]);
  expect(run.slotMs).toBeLessThan(5000);
});

test("the loser of a race does not suspend a handler that is between two calls", async () => {
  const run = simulate(async ({ step, sleep }) => {
    await Promise.race([sleep("limit", "30s"), step("fast", () => pause(10))]);
    await pause(500);
    await step("next", () => {});
  });
  expect([await run.run(), run.passes]).toEqual(["", 1]);
});

test("failed children that are awaited later are no unhandled rejections", async () => {
  const run = simulate(
    async ({ startAll, waitAny }) => {
      const children = await startAll("child", "f", ["a", "b"]);
      await waitAny("any", children);
      const results = children.map(async (child) => void (await child.result()));
      for (const result of results) await result.catch(() => {});
      const again = children[0]!.result();
      await pause(10);
      await again.catch(() => {});
    },
    { onChild: () => ({ ms: 10, fails: true }) },
  );
  expect(await run.run()).toBe("");
  await setImmediate(); // vitest fails the run for one
});
