// What a handler has decided stays so after its waits, and its failures are retried as they should be.

import { describe, expect, test } from "vitest";
import { Fail, Retry, Snooze } from "../src/worker/fail.js";
import type { RunContext } from "../src/worker/steps/api.js";
import { ErrorClasses } from "../src/worker/steps/saved-error.js";
import { Effects, simulate } from "./simulated-run.js";
import { pause } from "./virtual-time.js";

class Declined extends Error {
  readonly code = 51;
}

const down = () => new Retry("down", { after: 1 });
const declined = () => Object.assign(new Declined("no funds"), { headers: { final: true } });
/** A copy has no headers. */
const isFinal = (error: unknown) => !!(error as { headers?: { final: boolean } }).headers?.final;

/** Charges and ships, or releases and waits. */
function saga(fx: Effects, failures: number, isHandled: (error: unknown) => boolean, decision?: boolean) {
  return async ({ step, sleep }: RunContext) => {
    try {
      await step("charge", fx.of("charge", declined, failures), { decision });
    } catch (error) {
      await step("log", fx.of("log"));
      if (!isHandled(error)) return step("alarm", fx.of("alarm"));
      await step("release", fx.of("release"));
      await sleep("sorry", 100);
      return "cancelled";
    }
    await step("ship", fx.of("ship"));
    return "shipped";
  };
}

describe("a caught failure", () => {
  const isDeclined = (error: unknown) => error instanceof Declined;

  test.each([
    ["is declared", { errors: [Declined] }],
    ["is in retryOn", { retryOn: Declined }],
    ["is new to this worker", {}],
    ["was thrown on this worker", { restarts: false }],
  ])("keeps its branch if its class %s", async (_, scenario) => {
    const fx = new Effects();
    expect(await simulate(saga(fx, 1, isDeclined), scenario).run()).toBe("cancelled");
    expect(fx.done).toEqual(["charge", "log", "release"]);
  });

  test("of an unknown class keeps its branch if the handler looks at its fields", async () => {
    const fx = new Effects();
    expect(await simulate(saga(fx, 1, (error) => (error as Declined).code === 51)).run()).toBe("cancelled");
    expect(fx.done).toEqual(["charge", "log", "release"]);
  });

  test("that the handler does not recognize occurs again, without using an attempt", async () => {
    const fx = new Effects();
    const run = simulate(saga(fx, Infinity, isFinal, false), { maxAttempts: 1 });
    expect(await run.run()).toBe("cancelled");
    expect(fx.done).toEqual(["charge", "log", "release", "charge"]);
    expect(run.warnings.at(-1)).toMatch(/"charge" runs again.*use headers inside the step/);
  });

  test("that the handler does not recognize, and that does not occur again, fails the task once", async () => {
    const fx = new Effects();
    const run = simulate(saga(fx, 1, isFinal, false));
    expect(await run.run()).toBe("failed: STEP_OUTCOME_CHANGED");
    expect(fx.done).toEqual(["charge", "log", "release", "charge"]);
    expect(await run.run()).toBe("shipped");
    expect(fx.done.slice(4)).toEqual(["ship"]);
  });

  test("of an unknown class stays if the call that followed it is a slower sibling's", async () => {
    const fx = new Effects();
    const run = simulate(
      async ({ step }) => {
        const sibling = pause(50).then(() => step("other", fx.of("other")));
        const charge = step("charge", () => pause(40).then(fx.of("charge", declined))).catch(
          async (error) => {
            isFinal(error);
            await pause(30);
            await step("release", fx.of("release"));
          },
        );
        await Promise.all([sibling, charge]);
      },
      { kills: (point, what) => run.passes === 1 && point === "after a save" && what.startsWith("record") },
    );
    expect([await run.run(), fx.done]).toEqual(["", ["charge", "other", "release"]]);
  });

  test("stays when a deploy adds a call to its branch", async () => {
    const fx = new Effects();
    const run = simulate(async ({ step, sleep }, { attempt }) => {
      await step("charge", fx.of("charge", down)).catch(async () => {
        if (attempt > 1) await step("new", fx.of("new"));
        await step("release", fx.of("release"));
        await sleep("sorry", 100);
      });
    });
    await run.run();
    expect(fx.done).toEqual(["charge", "release", "new"]);
  });

  test.each([
    ["adds a call", (attempt: number) => (attempt > 1 ? ["new", "work"] : ["work"]), "charge work new"],
    ["removes a call", (attempt: number) => (attempt > 1 ? ["work"] : ["old", "work"]), "charge old work"],
    ["skips calls", (attempt: number) => [`page/${attempt}`], "charge page/1 page/2"],
  ])("of an unknown class stays if a replay %s, and has not asked for that", async (_, names, done) => {
    const fx = new Effects();
    const run = simulate(async ({ step, sleep }, { attempt }) => {
      await step("charge", fx.of("charge", declined)).catch((error: Declined) => error.code);
      for (const name of names(attempt)) await step(name, fx.of(name));
      await sleep("nap", 100);
    });
    expect([await run.run(), fx.done.join(" ")]).toEqual(["", done]);
  });

  test.each([
    ["a crash", 5, true, isDeclined, "", "charge release"],
    ["a wait", 50, false, isFinal, "failed: STEP_OUTCOME_CHANGED", "charge release"],
  ])(
    "at which the handler looks many calls later leads to no other branch after %s",
    async (_, calls, crashes, releases, end, done) => {
      const fx = new Effects();
      const handler = async ({ step, sleep }: RunContext) => {
        const error = await step("charge", fx.of("charge", declined)).catch((error: unknown) => error);
        for (let i = 0; i < calls; i++) await step(`log/${i}`, () => {});
        const action = releases(error) ? "release" : "ship";
        await step(action, fx.of(action));
        await sleep("nap", 100);
      };
      const run = simulate(handler, {
        kills: (point, what) => crashes && point === "after a save" && what === "release",
      });
      expect([await run.run(), fx.done.join(" ")]).toEqual([end, done]);
    },
  );

  test("outlasts all retries after an error that names none, until an operator repeats it", async () => {
    const fx = new Effects();
    const run = simulate(async ({ step }) => {
      await step("charge", fx.of("charge", down)).catch(() => step("release", fx.of("release")));
      let failed = 0;
      for (const i of [0, 1]) await step(`a/${i}/b`, fx.of(`a/${i}/b`, down, 1 - i)).catch(() => failed++);
      if (failed > 0) throw new Error(`${failed} failed`);
    });
    const ends = [await run.run(), await run.run(), await run.run()];
    expect(ends).toEqual(Array(3).fill("failed: HANDLER_ERROR"));
    run.repeat = { repeatSteps: ["a/0/b"] };
    expect([await run.run(), fx.done.join(" ")]).toEqual(["", "charge release a/0/b a/1/b a/0/b"]);
  });

  test("stays when the step that undoes it fails, and when a bug follows", async () => {
    const fx = new Effects();
    const run = simulate(async ({ step }, { attempt }) => {
      await step("charge", fx.of("charge", down)).catch(() => step("release", fx.of("release", down)));
      if (attempt === 2) throw new TypeError("a bug");
    });
    expect([await run.run(), await run.run()]).toEqual(["failed: HANDLER_ERROR", ""]);
    expect(fx.done).toEqual(["charge", "release", "release"]);
  });

  test("stays when three later steps fail that are no decisions", async () => {
    const fx = new Effects();
    const run = simulate(async ({ step }) => {
      await step("charge", fx.of("charge", down)).catch(() => step("release", fx.of("release")));
      const flaky = (name: string) => () => step(name, fx.of(name, down), { decision: false });
      await flaky("mail")().finally(flaky("close")).finally(flaky("unlock"));
    });
    expect([await run.run(), run.passes]).toEqual(["", 2]);
    expect(fx.done.filter((name) => name === "charge")).toHaveLength(1);
  });

  test("is not tried again at each wake, and neither is a refused child", async () => {
    const fx = new Effects();
    const run = simulate(
      async ({ step, sleep, start }) => {
        await step("optional", fx.of("optional", down, Infinity)).catch(() => {});
        const refusal = await start("child", "f", "").catch((error: Retry) => error.reason);
        for (let i = 0; i < 3; i++) await sleep(`nap/${i}`, 100);
        return refusal;
      },
      { refuses: ({ children }) => (children && run.passes === 1 ? "QUEUE_FULL" : undefined) },
    );
    expect(await run.run()).toBe("QUEUE_FULL");
    expect(fx.done).toEqual(["optional"]);
  });

  test("is no unhandled rejection if a replay has it before the handler awaits it", async () => {
    const run = simulate(async ({ step, sleep }) => {
      const late = step("slow", () => pause(100).then(() => Promise.reject(down())));
      await pause(50);
      await late.catch(() => sleep("nap", 100));
    });
    expect([await run.run(), run.passes]).toEqual(["", 2]);
  });
});

describe("a step runs again", () => {
  const wrappers: [string, (error: unknown) => unknown][] = [
    ["it", (error) => error],
    ["it as a cause", (cause) => new Error("wrapped", { cause })],
    ["it in a group", (error) => new AggregateError([error])],
    ["its message", (error) => new Error(`charge: ${(error as Error).message}`)],
    ["a Fail of its own", () => new Fail("DECLINED")],
    ["a Retry of its own", down],
    ["a Snooze", () => new Snooze(1)],
    ["an error that retryOn names", () => new RangeError("other")],
  ];

  test.each(wrappers)("after the handler has logged its failure and thrown %s", async (_, wrap) => {
    const fx = new Effects();
    const handler = async ({ step }: RunContext) => {
      try {
        await step("charge", fx.of("charge", declined), { decision: false });
      } catch (error) {
        await step("log", fx.of("log"));
        throw wrap(error);
      }
    };
    const run = simulate(handler, { errors: [Declined], retryOn: RangeError });
    if ((await run.run()) !== "") expect(await run.run()).toBe("");
    expect(fx.done).toEqual(["charge", "log", "charge"]);
    expect(run.journal).toEqual([]);
  });

  test.each([
    ["the first", 0, 1],
    ["the first, among successes", 0, 2],
    ["the last", -1, 1],
    ["the last, among successes", -1, 2],
  ])("if the handler collects 20 failures and throws %s", async (_, index, every) => {
    const fx = new Effects();
    const run = simulate(
      async ({ step }) => {
        const errors: unknown[] = [];
        for (let i = 0; i < 20 * every; i++)
          await step(`s${i}`, fx.of(`${i}`, down, i % every ? 0 : 1), { decision: false }).catch((error) =>
            errors.push(error),
          );
        if (errors.length > 0) throw errors.at(index);
      },
      { maxAttempts: 2 },
    );
    expect([await run.run(), fx.done.length]).toEqual(["", 20 * every + 20]);
    expect(run.outcomes.filter(({ failure }) => failure?.reason === "HANDLER_ERROR")).toHaveLength(1);
  });

  test("with all its tries, in a loop over one name", async () => {
    const fx = new Effects();
    const run = simulate(async ({ step }) => {
      for (let i = 0; ; i++) {
        try {
          return await step("flaky", fx.of("flaky", down, 8));
        } catch (error) {
          if (i === 2) throw error;
        }
      }
    });
    expect([await run.run(), run.passes, fx.done.length]).toEqual(["", 3, 9]);
  });

  test("in a loop around a step that has steps inside", async () => {
    const fx = new Effects();
    const run = simulate(async ({ step }) => {
      const outer = () => step("outer", () => step("inner", fx.of("inner")).then(fx.of("outer", down)));
      await outer().catch(outer);
    });
    expect([await run.run(), run.passes, fx.done]).toEqual(["", 1, ["inner", "outer", "outer"]]);
  });

  const pauses: [string, (context: RunContext, n: number, attempt: number) => Promise<unknown>][] = [
    [
      "counts before its sleep",
      ({ checkpoint, sleep }, n) => checkpoint("n", n + 1).then(() => sleep(`${n}`, 50)),
    ],
    [
      "counts after its sleep",
      ({ checkpoint, sleep }, n) => sleep(`${n}`, 50).then(() => checkpoint("n", n + 1)),
    ],
    ["names its sleep by the attempt", ({ sleep }, _, attempt) => sleep(`${attempt}`, 50)],
    ["pauses until the attempt times out", () => pause(300)],
    ["counts its pauses", ({ checkpoint }, n) => checkpoint("n", n + 1).then(() => pause(300))],
  ];

  test.each(pauses)("in a handler that polls, and %s", async (kind, wait) => {
    const options = kind.includes("sleep") ? { decision: false } : {};
    const fx = new Effects();
    const handler = async (context: RunContext, { attempt }: { attempt: number }) => {
      for (let n = (await context.saved<number>("n")) ?? 0; !context.signal.aborted; n++) {
        try {
          return await context.step("poll", fx.of("poll", down, 9), options);
        } catch {
          await wait(context, n, attempt);
        }
      }
    };
    expect(await simulate(handler, { attemptTimeout: 1000 }).run()).toBe("");
    expect(fx.done).toHaveLength(10);
  });
});

describe("a race", () => {
  test.each([
    ["a sleep", (context: RunContext) => context.sleep("limit", 500)],
    ["an ordinary timer", () => pause(5000)],
  ])("that %s has won stays won", async (_, limit) => {
    const fx = new Effects();
    const run = simulate(async (context) => {
      const packed = context.step("pack", () => pause(8000)).then(() => true);
      await context.step("end", fx.of((await Promise.race([packed, limit(context)])) ? "ship" : "refund"));
      await context.sleep("survey", 20_000);
      return Promise.race([packed.then(() => "both have ended")]);
    });
    expect([await run.run(), fx.done]).toEqual(["both have ended", ["refund"]]);
  });

  test("keeps its winner when a deploy adds and removes calls, and waits for those only once", async () => {
    const winners: string[] = [];
    const run = simulate(async ({ step, sleep }, { attempt }) => {
      await step(attempt === 1 ? "old" : "new", () => {});
      const slow = step("slow", () => pause(50).then(() => "slow"));
      winners.push(await Promise.race([slow, step("fast", () => "fast")]));
      for (let i = 0; i < 4; i++) await sleep(`nap/${i}`, 100);
    });
    await run.run();
    expect(winners).toEqual(Array(5).fill("fast"));
    expect(Math.floor(run.slotMs / 1000)).toBe(1);
  });
});

describe("the copy of an error", () => {
  const copyOf = (thrown: unknown, classes = new ErrorClasses([Declined])) =>
    classes.restarted().rebuild(JSON.parse(JSON.stringify(classes.save(thrown))));
  const fields = { code: "E", list: [1, NaN, undefined], at: new Date(5), big: 2n, plain: { a: null } };

  test.each<[unknown]>([
    [new TypeError("fetch failed", { cause: Object.assign(new Error("reset"), fields) })],
    [new AggregateError([new Declined("no"), "text"], "several")],
    [new DOMException("too slow", "TimeoutError")],
    [new Retry("later", { after: 5, reason: "BUSY" })],
    ...["text", 0, null, undefined, fields].map((value): [unknown] => [value]),
  ])("equals %s", (thrown) => {
    const copy = copyOf(thrown);
    expect(copy).toStrictEqual({ thrown, exact: true });
    expect(Object.keys(copy.thrown ?? {})).toEqual(Object.keys(thrown ?? {}));
  });

  test("is small and inexact if the error is large, circular or hostile", () => {
    const large = Object.assign(new Error("x".repeat(1e6)), { rows: Array(1e5).fill({ a: 1 }), code: 7 });
    const circular = new Error("round");
    circular.cause = circular;
    const hostile = new Proxy({}, { getPrototypeOf: () => JSON.parse("{") });
    for (const thrown of [large, circular, hostile, Object.assign(declined(), { socket: new Map() })]) {
      expect(JSON.stringify(new ErrorClasses().save(thrown)).length).toBeLessThan(2500);
      expect(copyOf(thrown).exact).toBe(false);
    }
    expect(copyOf(large).thrown).toMatchObject({ code: 7 });
  });

  test("needs classes with names of their own", () => {
    expect(() => new ErrorClasses([Declined, class Declined extends Error {}])).toThrow("two classes");
    expect(() => new ErrorClasses([declined as never])).toThrow("no class");
    expect(() => new ErrorClasses(Declined as never)).toThrow("pass an array");
  });
});
