// The options of a step, and the timeouts of waits, in virtual time.

import { describe, expect, test } from "vitest";
import { Fail, Retry, Snooze } from "../src/worker/fail.js";
import type { RunContext, TryOptions } from "../src/worker/steps/api.js";
import { StepTimeout, WaitTimeout } from "../src/worker/steps/errors.js";
import { Effects, simulate, type SimulatedRun } from "./simulated-run.js";
import { pause } from "./virtual-time.js";

class Undeclared extends Error {}

const never = () => new Promise<never>(() => {});
const sleepsOf = ({ saves }: SimulatedRun) => [
  ...new Set(saves.flatMap(({ wait }) => (wait?.sleepName ? `${wait.sleepName} ${wait.sleepMs}` : []))),
];
const unlessTimeout = (error: unknown) => (error instanceof WaitTimeout ? undefined : Promise.reject(error));

describe("a step with attempts", () => {
  test("counts its tries across passes, and gets all again after a retry, with new pauses", async () => {
    const fx = new Effects();
    const charge = fx.of("charge", () => new Undeclared("down"), 5);
    const options = { attempts: 3, backoff: "2s", retryOn: Undeclared } as const;
    const run = simulate(({ step }) => step("charge", charge, options));
    expect([await run.run(), fx.done.length, run.passes]).toEqual(["failed: HANDLER_ERROR", 3, 3]);
    expect(run.outcomes.at(-1)!.failure).toMatchObject({ step: "charge", message: "down" });
    expect([await run.run(), fx.done.length]).toEqual(["", 6]);
    expect(sleepsOf(run)).toEqual(
      ["1 2000", "2 4000", "3 2000", "4 4000"].map((end) => `charge~retry/${end}`),
    );
    expect(run.slotMs).toBeLessThan(500);
    expect(run.warnings.filter((line) => line.includes("inexact"))).toEqual([]);
  });

  test("keeps its count over a crash after each save", async () => {
    const attempts: number[] = [];
    const fail = ({ attempt }: { attempt: number }) => Promise.reject(new Error(`${attempts.push(attempt)}`));
    const run = simulate(({ step }) => step("a", fail, { attempts: 4, backoff: 10 }), {
      kills: (point) => point === "after a save",
    });
    expect([await run.run(), attempts, run.passes]).toEqual(["failed: HANDLER_ERROR", [1, 2, 3, 4], 4]);
  });

  test("pauses in its slot if the journal is full", async () => {
    const fx = new Effects();
    const fail = fx.of("a", () => new Error("down"), Infinity);
    const run = simulate(({ step }) => step("a", fail, { attempts: 3, backoff: "2s" }), {
      refuses: ({ journal }) => (journal?.length ? "JOURNAL_FULL" : undefined),
    });
    expect([await run.run(), fx.done.length, run.passes]).toEqual(["failed: HANDLER_ERROR", 3, 1]);
    expect(run.slotMs).toBeCloseTo(6000, -1);
  });

  test.each<[string, unknown, TryOptions["retryOn"], number]>([
    ["a Fail", new Fail("NO"), undefined, 1],
    ["a wrapped Fail", new Error("x", { cause: new Fail("NO") }), () => true, 1],
    ["a Snooze", new Snooze(5), undefined, 1],
    ["a Retry", new Retry("later", { after: 5 }), TypeError, 2],
    ["another class", new RangeError("x"), TypeError, 1],
    ["a cause of the class", new Error("x", { cause: new TypeError("y") }), TypeError, 2],
  ])("after %s", async (_, error, retryOn, calls) => {
    const fx = new Effects();
    await simulate(({ step }) =>
      step(
        "a",
        fx.of("a", () => error),
        { attempts: 3, retryOn },
      ).catch(() => {}),
    ).run();
    expect(fx.done).toHaveLength(calls);
  });

  test.each([
    { attempts: 0 },
    { attempts: 1.5 },
    { timeout: 0 },
    { backoff: "soon" },
    { retryOn: "x" },
    { retries: 2 },
  ])("refuses %j", async (options) => {
    const fx = new Effects();
    const run = simulate(({ step }) => step("a", fx.of("a"), options as TryOptions));
    expect([await run.run(), fx.done]).toEqual(["failed: INVALID_STEP", []]);
    expect(run.outcomes[0]!.failure!.message).toContain(Object.keys(options)[0]);
  });

  test("casts no doubt on an earlier failure when it continues beside other calls", async () => {
    const fx = new Effects();
    const run = simulate(async ({ step, sleep }) => {
      await step(
        "charge",
        fx.of("charge", () => new Undeclared()),
      ).catch((error) => error instanceof Undeclared);
      for (const name of ["a", "b", "c"]) await step(name, () => {});
      const slow = step(
        "slow",
        fx.of("slow", () => new Error("down")),
        { attempts: 2, backoff: "1h" },
      );
      await Promise.race([slow, step("fast", () => pause(50))]);
      await step("d", () => {});
      await sleep("nap", "1m");
    });
    expect([await run.run(), fx.done]).toEqual(["", ["charge", "slow"]]);
  });

  test("without options, its function gets no argument", async () => {
    expect(await simulate(({ step }) => step("a", (...args: unknown[]) => `${args.length}`)).run()).toBe("0");
  });
});

describe("the timeout of a step", () => {
  test("aborts the signal of each try, and fails with STEP_TIMEOUT", async () => {
    const signals: AbortSignal[] = [];
    const hang = ({ signal }: { signal: AbortSignal }) => (signals.push(signal), never());
    const run = simulate(({ step }) => step("a", hang, { attempts: 2, timeout: "1s", retryOn: TypeError }));
    expect(await run.run()).toBe("failed: STEP_TIMEOUT");
    expect(signals.map(({ reason }) => reason instanceof StepTimeout)).toEqual([true, true]);
  });

  test("ends the steps inside, and refuses what its function does afterwards", async () => {
    const late: unknown[] = [];
    const run = simulate(({ step, emit }) =>
      step(
        "outer",
        async ({ attempt }) => {
          const value = await step("inner", () => (attempt === 1 ? never() : "second")).catch(() =>
            pause(5000),
          );
          if (attempt > 1) return pause(900).then(() => value);
          late.push(await step("late", () => "ran").catch(String), await emit("late").catch(String));
        },
        { attempts: 2, timeout: "1s", backoff: 0 },
      ).finally(() => pause(10_000)),
    );
    expect(await run.run()).toBe("second");
    expect(late).toEqual(Array(2).fill('StepTimeout: the step "outer" has timed out after 1000 ms'));
    expect([...run.steps.keys()]).toEqual(["inner", "outer"]);
  });

  test("the innermost step is named as the one that has failed, also if its error is wrapped", async () => {
    const run = simulate(({ step }) =>
      step("outer", () => step("inner", never, { timeout: 5 })).catch((cause: unknown) => {
        throw new Fail("OWN", "no", { cause });
      }),
    );
    expect([await run.run(), run.outcomes[0]!.failure!.step]).toEqual(["failed: OWN", "inner"]);
  });
});

describe("the timeout of a wait", () => {
  const slowChild = { onChild: () => ({ ms: 10_000 }) };

  test("stays a decision when the child has ended since, and also after a Retry", async () => {
    const fx = new Effects();
    const handler = async ({ call, step, sleep }: RunContext) => {
      const answer = await call("ask", "child", "", { timeout: "1s" }).catch(unlessTimeout);
      await step(answer ? "ship" : "give up", () => {});
      await sleep("nap", "1m");
      fx.of("end", () => new Retry("again"))();
    };
    const run = simulate(handler, slowChild);
    expect([await run.run(), [...run.steps.keys()], fx.done.length]).toEqual(["", ["give up"], 2]);
  });

  test("that has escaped is forgotten, and then the result wins", async () => {
    const run = simulate(
      async ({ call }) => void (await call("ask", "child", "", { timeout: "1s" })),
      slowChild,
    );
    expect([await run.run(), run.outcomes.at(-1)!.failure!.step]).toEqual(["failed: WAIT_TIMEOUT", "ask"]);
    run.children.set("ask", { endsAt: 0 });
    expect(await run.run()).toBe("");
  });

  test("has a sleep of its own each time, also inside a step, and leaves none open", async () => {
    const long = "n".repeat(125);
    const run = simulate(async ({ start, step, sleep }) => {
      const child = await start(long, "child", "");
      await step("a", () => child.result({ timeout: "1s" }).catch(unlessTimeout));
      await child.result({ timeout: "2s" }).catch(unlessTimeout);
      await child.result({ timeout: "1h" });
      await sleep("nap", "2h");
    }, slowChild);
    expect(await run.run()).toBe("");
    const sleeps = sleepsOf(run).map((name) => name.replace(/^[\da-f]{32}/, ""));
    expect(sleeps).toEqual(["~timeout 1000", "~timeout 2000", "~timeout/2 3600000", "nap 7200000"]);
    expect(run.outcomes.at(-2)!.suspend).toMatchObject([{ sleepName: "nap" }]);
  });

  test("comes on time while a step keeps the handler", async () => {
    const run = simulate(async ({ call, step }) => {
      const timedOut = call("ask", "child", "", { timeout: "4s" }).catch(() => performance.now());
      return `${Math.round(Number((await Promise.all([timedOut, step("work", () => pause(9000))]))[0]) / 100)}`;
    }, slowChild);
    expect(await run.run()).toBe("40");
  });
});

describe("a receive that has lost a race", () => {
  test("takes no signal, and does not wake the task", async () => {
    const run = simulate(
      async ({ receive, sleep }) => {
        await receive("first", "m");
        await Promise.race([receive("second", "m"), sleep("limit", "5s")]);
        await sleep("nap", "1h");
      },
      { signalMs: 60_000 },
    );
    expect([await run.run(), run.takenBy, run.passes]).toEqual(["", ["first"], 3]);
  });

  test("goes on when the handler awaits it again", async () => {
    const run = simulate(
      async ({ receive, sleep }) => {
        await receive("first", "m");
        const second = receive("second", "m");
        await Promise.race([second, sleep("limit", "5s")]);
        await sleep("nap", "1h");
        return (await second).text();
      },
      { signalMs: 60_000 },
    );
    expect(await run.run()).toBe("1");
  });

  test("is logged if its try was on its way", async () => {
    const run = simulate(
      async ({ receive }) => void (await Promise.race([receive("a", "m"), pause(5)]), await pause(1)),
      { signalMs: 1, latency: () => 10 },
    );
    await run.run();
    expect(run.warnings).toEqual([expect.stringContaining('"a" has taken the signal "m" (0)')]);
  });
});
