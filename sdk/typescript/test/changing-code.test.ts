// Tests the runs that wait for no rollback: those without a deploy, and those with a safe one.

import { defineJob, Fail, type TaskContext } from "@reparto/sdk/node";
import { describe, expect, test } from "vitest";
import { z } from "zod";
import { Deploys, KINDS, type App, type Version } from "./deploys.js";

type Part = App["order"];

class Declined extends Fail {}
class Stolen extends Error {}
class Away extends Error {}

/** Returns an order that pays, does `part`, and ships. */
function paid(part: Part, more: Partial<App> = {}): App {
  return {
    async order(context, version) {
      await context.onAbort("undo", "refund", "");
      await context.step("pay", version.does("pay"));
      await part(context, version);
      await context.step("ship", version.does("ship"));
    },
    ...more,
  };
}

const waits = ({ receive }: TaskContext) => receive("confirmed", "go");

const declines = ({ step }: TaskContext, { does }: Version, name = "card") =>
  step(name, () => {
    does(name)();
    throw new Declined("DECLINED");
  });

/** Returns a step whose function throws only in its first call. */
function failsOnce(error: Error, decision?: boolean): Part {
  let failures = 1;
  return ({ step }, { does }) =>
    step(
      "send",
      () => {
        does("send")();
        if (failures-- > 0) throw error;
      },
      { decision },
    );
}

/** Ways in which a handler decides to go on after an error of that class. */
const CATCHES: [string, (error: unknown, kind: new (...args: never[]) => Error) => boolean][] = [
  ["any error", () => true],
  ["its class", (error, kind) => error instanceof kind],
  ["all but another class", (error) => !(error instanceof Stolen)],
  ["a miss and a match", (error, kind) => !(error instanceof Stolen) && error instanceof kind],
];

function steps(old: string[], next: string[]): Part {
  return async ({ step }, { isNew, does }) => {
    for (const name of isNew ? next : old) await step(name, does(name));
  };
}

const Account = z.object({ card: z.string() });
const WithCity = Account.extend({ city: z.string().optional() });

function value(hasCity: (isNew: boolean) => boolean): Part {
  return ({ step }, { isNew }) =>
    hasCity(isNew)
      ? step("value", () => ({ card: "", city: "" }), { schema: WithCity })
      : step("value", () => ({ card: "" }), { schema: Account });
}

function result(hasResult: (isNew: boolean) => boolean): [Part, string[], App["others"]] {
  const job = (isNew: boolean) =>
    hasResult(isNew) ? defineJob<null, unknown>("gains", { output: Account }) : defineJob<null>("gains");
  return [
    ({ call }, { isNew }) => call("child", job(isNew), null),
    [],
    (worker, { isNew }) => worker.task(job(isNew), () => ({ card: "" })),
  ];
}

/** The rows of docs/guides/changing-code.md with which a run continues, and their effects. */
const SAFE_CHANGES: [string, Part, string[], App["others"]][] = [
  ["a step is removed", steps(["a", "b"], ["b"]), ["a", "b"], undefined],
  ["all steps are removed", steps(["a", "b"], []), ["a", "b"], undefined],
  ["steps are reordered", steps(["a", "b"], ["b", "a"]), ["a", "b"], undefined],
  ["a step is added", steps(["a"], ["new", "a"]), ["a", "new"], undefined],
  ["a field is added", value((isNew) => isNew), [], undefined],
  ["a field is removed", value((isNew) => !isNew), [], undefined],
  ["a job gains a result", ...result((isNew) => isNew)],
  ["a job loses it again", ...result((isNew) => !isNew)],
];

/** Checks the end of the order, and that no attempt has blamed a deploy. */
async function expectEnd(deploys: Deploys, outcome: Promise<string>, reason: string, effects: string[]) {
  expect(await outcome).toBe(reason);
  await expect.poll(() => deploys.effects.length).toBeGreaterThanOrEqual(effects.length);
  expect(deploys.effects).toEqual(effects);
  expect(deploys.errors.map(({ error }) => (error as Fail).reason)).not.toContain("STEP_OUTCOME_CHANGED");
  expect(deploys.log.filter((line) => line.includes("roll back") && !line.includes("inexact"))).toEqual([]);
}

/** Wakes the order. A balancer would delay its retry for an hour. */
async function finishWithARetry(deploys: Deploys, kind: string): Promise<string> {
  const outcome = deploys.finish();
  if (kind === "balancer") {
    await expect.poll(() => deploys.tasks.get("a")).toMatchObject({ state: "scheduled", failedAttempts: 1 });
    await deploys.tasks.runNow("a");
  }
  return await outcome;
}

// Version 2 is a new worker, so it has only a copy of the error, also where the code is the same.
describe.each(KINDS)("with the %s", (kind) => {
  describe.each([true, false])("and declared errors: %s", (isDeclared) => {
    const errors = () => (isDeclared ? [Declined, Away] : []);

    describe.each(CATCHES)("a handler that catches %s", (_, isCaught) => {
      test.each([true, false])(
        "is refunded when its poller gives up, clock first: %s",
        async (clockFirst) => {
          const poller: Part = async (context, version) => {
            const isLate = version.isNew; // stands for the deadline
            await declines(context, version, "poll").catch(async (error: unknown) => {
              if ((clockFirst && isLate) || !isCaught(error, Declined) || isLate) throw error;
              await waits(context);
            });
          };
          const deploys = await Deploys.begin(kind, paid(poller, { errors }));
          await expectEnd(deploys, deploys.finish(), "DECLINED", ["pay", "poll", "refund"]);
        },
      );

      test("calls its step again after it has paged only in its first attempt", async () => {
        const send = failsOnce(new Away(), false);
        const mailer: Part = (context, version) =>
          send(context, version).catch(async (error: unknown) => {
            if (isCaught(error, Away) && version.task.attempt === 1) {
              await context.step("page", version.does("page"));
              await waits(context);
            }
            throw error;
          });
        const deploys = await Deploys.begin(kind, { order: mailer, errors });
        await expectEnd(deploys, finishWithARetry(deploys, kind), "succeeded", ["send", "page", "send"]);
      });
    });
  });

  describe.each(SAFE_CHANGES)("if %s", (_, changed, effects, others) => {
    const changedAndWaiting: Part = (c, v) => changed(c, v).then(() => waits(c));

    test("a run continues", async () => {
      const deploys = await Deploys.begin(kind, paid(changedAndWaiting, { others }));
      await expectEnd(deploys, deploys.finish(), "succeeded", ["pay", ...effects, "ship"]);
    });

    test.each([
      { raises: false, keepFailures: false },
      { raises: true, keepFailures: false },
      { raises: true, keepFailures: true },
    ])("a run continues behind a caught error: %j", async ({ raises, keepFailures }) => {
      const part: Part = (context, version) =>
        declines(context, version).catch(async (error: unknown) => {
          if (!(error instanceof Declined)) throw error;
          await changedAndWaiting(context, version);
          if (raises) throw error;
        });
      const deploys = await Deploys.begin(kind, paid(part, { others, keepFailures }));
      const [reason, last] = raises ? ["DECLINED", "refund"] : ["succeeded", "ship"];
      await expectEnd(deploys, deploys.finish(), reason, ["pay", "card", ...effects, last]);
    });
  });

  test("a run that has continued under a wider catch is refunded when it gives up later", async () => {
    let isLate = false;
    const part: Part = (context, version) =>
      declines(context, version).catch(async (error: unknown) => {
        const isCaught = version.isNew ? !(error instanceof Stolen) : error instanceof Declined;
        if (!isCaught || isLate) throw error;
        await context.step("invoice", version.does("invoice"));
        await waits(context);
        await context.receive("reminded", "remind");
      });
    const deploys = await Deploys.begin(kind, paid(part));
    await deploys.tasks.send("a", "go");
    await deploys.waitsFor("remind");
    isLate = true;
    await deploys.tasks.send("a", "remind");
    await expect.poll(() => deploys.errors).not.toEqual([]);
    expect(deploys.errors[0]).toMatchObject({ error: { reason: "DECLINED" }, willRetry: false });
    await expectEnd(deploys, deploys.outcome(), "DECLINED", ["pay", "card", "invoice", "refund"]);
  });

  test("a changed comparison of the text keeps the failure", async () => {
    const send = failsOnce(new Error("no funds"));
    const part: Part = (context, version) =>
      send(context, version).catch(async (error: Error) => {
        if (error.message !== (version.isNew ? "reworded" : "no funds")) throw error;
        await context.step("invoice", version.does("invoice"));
        await waits(context);
      });
    const deploys = await Deploys.begin(kind, { order: part });
    const outcome = deploys.finish();
    if (kind === "balancer") {
      await expect
        .poll(() => deploys.tasks.get("a"))
        .toMatchObject({ state: "scheduled", failedAttempts: 1 });
      await deploys.tasks.runNow("a");
    }
    await expect.poll(() => deploys.errors.length).toBeGreaterThan(1);
    expect(deploys.effects).toEqual(["send", "invoice"]);
    if (kind === "balancer") await deploys.tasks.cancel("a");
    expect(await outcome).not.toBe("succeeded");
  });
});
