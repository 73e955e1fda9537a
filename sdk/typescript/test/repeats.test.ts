// What a retry repeats, beyond the exam's rows, and what an operator sees and chooses.

import type { TaskHandler } from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import { describe, expect, test } from "vitest";
import { Retry } from "../src/worker/fail.js";
import { balancer, client, logger, worker } from "./setup.js";
import { Effects, simulate } from "./simulated-run.js";

const SHARED = new Error("down");

test.each<[string, unknown[], unknown, string]>([
  ["the longer text", ["no funds", "no funds left"], new Error("b: no funds left"), "b"],
  ["whole numbers", ["status 50", "row 7"], new Error("status 503 in row 7"), "b"],
  ["no part of a message", ["bank: down", "x"], new Error("bank"), ""],
  ["equal texts if it has each", ["down", "down"], new Error("down, down"), "a b"],
  ["no equal texts if it has fewer", ["down", "down"], new Retry("down"), ""],
  ["one object if it has it twice", [SHARED, SHARED], new AggregateError([SHARED, SHARED]), "a b"],
  ["no step of one object that it has once", [SHARED, SHARED], SHARED, ""],
  ["its cause, and then no text", [SHARED, "late"], new Error("late", { cause: SHARED }), "a"],
])("an error names %s", async (_, [a, b], ending, repeated) => {
  const fx = new Effects();
  const run = simulate(
    async ({ step }, { attempt }) => {
      for (const [name, error] of Object.entries({ a, b }))
        await step(
          name,
          fx.of(name, () => error),
        ).catch(() => {});
      await step("report", () => {});
      if (attempt === 1) throw ending;
    },
    { retryOn: Error },
  );
  expect([await run.run(), fx.done.slice(2).join(" ")]).toEqual(["", repeated]);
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
          { decision: true },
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
        await step("charge", charge, { attempts: 2, backoff: 0, decision: true }).finally(() =>
          step("log", () => {}),
        );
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
