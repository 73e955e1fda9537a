// What a retry repeats, beyond the exam's rows, and what an operator sees and chooses.

import { Fail, Retry, Snooze, type TaskContext, type TaskHandler, type TryOptions } from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import { describe, expect, test } from "vitest";
import { balancer, client, logger, worker } from "./setup.js";
import { Effects, simulate } from "./simulated-run.js";

const SHARED = new Error("down");

describe.each([
  { keepFailures: undefined, repeated: "b" },
  { keepFailures: false, repeated: "a b" },
])("with keepFailures $keepFailures", ({ keepFailures, repeated }) => {
  test.each([
    SHARED,
    new Error("late", { cause: SHARED }),
    new AggregateError([SHARED, SHARED, SHARED]),
    new Error("down, down, down"),
    new Error("a bug"),
    new Retry("later"),
    new Snooze(1),
  ])("the options select the steps, and not %s", async (ending) => {
    const fx = new Effects();
    const main: TaskHandler = async ({ attempt }, { step }) => {
      for (const [name, decision] of Object.entries({ a: undefined, b: false, c: true })) {
        const effect = fx.of(name, () => SHARED);
        await step(name, effect, { decision }).catch(() => {});
      }
      await step("report", () => {});
      if (attempt === 1) throw ending;
    };
    await new FakeClient({ logger, keepFailures }).task("main", main, { retryOn: Error }).run("main", "");
    expect(fx.done.slice(3).join(" ")).toBe(repeated);
  });
});

type Around = (flaky: () => Promise<unknown>, context: TaskContext, attempt: number) => Promise<unknown>;

const collects: Around = async (flaky, { step }) => {
  const hasFailed = await flaky().then(
    () => false,
    () => true,
  );
  await step("next", () => {});
  if (hasFailed) throw new Error("1 of 2 has failed");
};

describe.each<[string, Around]>([
  ["collects errors", collects],
  [
    "collects errors inside a step",
    (flaky, context) => context.step("batch", () => collects(flaky, context, 0)),
  ],
  [
    "alerts before it throws",
    (flaky, { step }) =>
      flaky().catch(async (error) => {
        await step("alert", () => {});
        throw error;
      }),
  ],
  [
    "has a parallel branch",
    async (flaky, { step }) => {
      const failing = flaky();
      await Promise.allSettled([failing, step("left/1", () => {})]);
      await step("left/2", () => {});
      await failing;
    },
  ],
  [
    "polls and snoozes",
    (flaky, { checkpoint }, attempt) =>
      flaky().catch(async () => {
        await checkpoint("status", "waiting");
        throw attempt < 3 ? new Snooze(1) : new Fail("TEST_ENDS");
      }),
  ],
])("a handler that %s", (kind, around) => {
  function serve(options: TryOptions) {
    const [fx, warnings] = [new Effects(), [] as string[]];
    const effect = fx.of("flaky", () => new Error("down"));
    const main: TaskHandler = async ({ attempt }, context) =>
      void (await around(() => context.step("flaky", effect, options), context, attempt));
    const warn = (message: string) => void (message.includes("kept failure") && warnings.push(message));
    const fake = new FakeClient({ logger: { ...logger, warn } }).task("main", main, { retryOn: Error });
    return { fake, fx, warnings };
  }

  test("logs its kept failure with the cure that frees it", async () => {
    const options: TryOptions = {};
    const { fake, fx, warnings } = serve(options);
    await expect(fake.run("main", "", { id: "t", maxAttempts: 1 })).rejects.toThrow();
    await fake.retry("t");
    await expect(fake.wait("t")).rejects.toThrow();
    const cure = expect.stringMatching(/"flaky".* attempts or \{ decision: false \}/);
    expect(warnings).toEqual(Array(kind === "polls and snoozes" ? 3 : 2).fill(cure)); // one of two snoozes warns
    expect(fx.done).toEqual(["flaky"]);
    options.decision = false;
    await fake.retry("t");
    await fake.wait("t");
    expect(fx.done).toEqual(["flaky", "flaky"]);
  });

  test.each([{ attempts: 2, backoff: 0 }, { decision: false }])("succeeds with %j", async (options) => {
    const { fake, fx, warnings } = serve(options);
    await fake.run("main", "", { maxAttempts: 2 });
    expect([fx.done, warnings]).toEqual([["flaky", "flaky"], []]);
  });
});

test("a failure stays handled if a deploy throws before the next call", async () => {
  const fx = new Effects();
  const run = simulate(
    async ({ step, sleep }, { attempt }) => {
      await step(
        "charge",
        fx.of("charge", () => SHARED),
      ).catch(() => {});
      if (attempt === 2) throw new Error("a bug");
      await sleep("nap", 100);
    },
    { retryOn: Error },
  );
  expect([await run.run(), run.passes, fx.done]).toEqual(["", 3, ["charge"]]);
});

test("an operator repeats a step inside another that has failed, and no timeout", async () => {
  for (const repeat of [{ repeatSteps: ["inner"] }, { repeatFailed: true }]) {
    const fx = new Effects();
    const run = simulate(async ({ step, call }) => {
      await call("ask", "child", "", { timeout: 10 }).then(fx.of("answered"), () => {});
      const outer = () =>
        step(
          "inner",
          fx.of("inner", () => SHARED),
        ).finally(() => step("log", () => {}));
      const hasFailed = await step("outer", outer).catch(() => true);
      await step("report", () => {});
      if (hasFailed) throw new Error("incomplete");
    });
    expect(await run.run()).toBe("failed: HANDLER_ERROR");
    run.children.set("ask", { endsAt: 0 });
    run.repeat = repeat;
    expect([await run.run(), fx.done]).toEqual(["", ["inner", "inner"]]);
  }
});

describe.each(["the fake", "a balancer"])("with %s", (kind) => {
  async function serve(main: TaskHandler) {
    if (kind === "the fake") return new FakeClient({ logger }).task("main", main);
    const { grpc } = await balancer();
    worker(grpc, { main });
    return client(grpc);
  }

  test.each([{ repeat: ["charge"] }, { repeatFailed: true }])(
    "a caught failure is shown, and %j repeats it",
    async (options) => {
      const fx = new Effects();
      const charge = fx.of("charge", () => new RangeError("no funds"), 2);
      const c = await serve(async (_, { step }) => {
        await step("charge", charge, { attempts: 2, backoff: 0 }).finally(() => step("log", () => {}));
        await step("mail", () => Promise.reject(SHARED)).catch(() => {});
      });
      const id = await c.enqueue("main", "");
      await expect(c.wait(id)).rejects.toThrow("no funds");
      const shown = { name: "charge", errorType: "RangeError", message: "no funds", tries: 2, attempt: 1 };
      expect((await c.retry(id)).failedSteps).toMatchObject([{ ...shown, kept: true }]);
      await expect(c.wait(id)).rejects.toThrow("no funds");
      await expect(c.retry(id, { repeat: "charge" as never })).rejects.toThrow("invalid repeat");
      for (const name of ["log", "typo"])
        await expect(c.retry(id, { repeat: [name] })).rejects.toMatchObject({ reason: "STEP_NOT_FOUND" });
      await c.retry(id, options);
      await c.wait(id);
      const { failedSteps } = await c.get(id, { steps: true });
      expect([failedSteps!.filter(({ kept }) => kept).map(({ name }) => name), fx.done.length]).toEqual([
        ["mail"],
        3,
      ]);
    },
  );

  test("a step's key changes only with a retry from a name, and for a new task", async () => {
    const keys: string[] = [];
    const c = await serve(async (_, context) => {
      expect(context.stepKey).toThrow("outside a step");
      await context.step("first", () => {});
      await context.step(
        "pay",
        ({ stepKey }) => {
          expect(context.stepKey()).toBe(stepKey());
          keys.push(stepKey());
          throw SHARED;
        },
        { attempts: 2, backoff: 0 },
      );
    });
    const enqueue = () => c.enqueue("main", "", { id: "t" });
    const starts = [
      enqueue,
      () => c.retry("t"),
      () => c.retry("t", { fromName: "first" }),
      () => c.delete("t").then(enqueue),
    ];
    for (const start of starts) {
      await start();
      await expect(c.wait("t")).rejects.toThrow("down");
    }
    expect(keys.map((key) => keys.indexOf(key))).toEqual([0, 0, 0, 0, 4, 4, 6, 6]);
  });
});
