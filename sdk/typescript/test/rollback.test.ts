// Tests that a run which today's code does not fit waits for a rollback; see docs/guides/changing-code.md.

import { childTool, runAgent } from "@reparto/sdk/ai";
import { defineFunction, defineJob, Fail, json, Retry, type TaskContext } from "@reparto/sdk/node";
import { tool, ToolLoopAgent } from "ai";
import { describe, expect, test } from "vitest";
import { z } from "zod";
import { Deploys, KINDS, order, type App, type Version } from "./deploys.js";
// @ts-expect-error -- it has no types, since a worker in another process imports it too
import { calls, says, scriptedModel } from "./scripted-model.mjs";
import { balancer, client, node } from "./setup.js";

type Part = App["order"];

const Account = z.object({ card: z.string() });
const Regional = Account.extend({ region: z.string() });
const account = (isNew: boolean) => defineFunction("account", { output: isNew ? Regional : Account });

class Declined extends Error {}
class Refused extends Error {}
class FinallyDeclined extends Fail {}
class FinallyRefused extends Fail {}

const REBASED = class Declined extends RangeError {};

/** The class of an error in each version. */
type Renamed = [old: new (text: string) => Error, renamed: new (text: string) => Error];

/** Returns an order that pays, does `part`, waits for "go" and ships. */
function paid(part: Part, more: Partial<App> = {}): App {
  return {
    async order(context, version) {
      await context.onAbort("undo", "refund", "");
      await context.step("pay", version.does("pay"));
      await part(context, version);
      await context.receive("confirmed", "go");
      await context.step("ship", version.does("ship"));
    },
    others: (worker) => worker.task("account", () => json({ card: "secret" })),
    ...more,
  };
}

const readsChild: Part = async ({ call }, { isNew }) => (await call("child", account(isNew), null)).json();

/** Version 2 can't read the child's result, and wraps that error. */
const wraps =
  (wrap: (error: unknown) => unknown): Part =>
  (context, version) =>
    readsChild(context, version).catch((error: unknown) => Promise.reject(wrap(error)));

/** The card is declined once, so a second call of its step would charge it. Version 2 has renamed the class. */
function invoices(
  escape: (error: unknown, context: TaskContext) => unknown = (error) => error,
  [Old, New]: Renamed = [Declined, Refused],
): Part {
  let declines = 1;
  return async (context, { isNew, does }) => {
    const { step } = context;
    try {
      await step("card", () => (declines-- > 0 ? Promise.reject(new Old("secret")) : does("card")()));
    } catch (error) {
      if (!(error instanceof (isNew ? New : Old))) throw await escape(error, context);
      await step("invoice", does("invoice"));
    }
  };
}

/** Runs the step "alert", and returns the error. */
const alerts = (error: unknown, { step }: TaskContext) => step("alert", () => {}).then(() => error);

/** Puts `part` and a wait into a step. Its first try fails, so the second one waits. */
function enclosed(part: Part): Part {
  return (context, version) =>
    context.step(
      "outer",
      async ({ attempt }) => {
        if (attempt === 1) throw new Error("busy");
        await part(context, version);
        await context.receive("inside", "go");
        await context.client.send("a", "go");
      },
      { attempts: 4, backoff: 0 },
    );
}

/** Version 2 runs the step "page" before it passes on the error of `part`. */
function paging(part: Part): Part {
  return (context, version) =>
    part(context, version).catch(async (error: unknown) => {
      if (version.isNew) await context.step("page", () => {});
      throw error;
    });
}

const declared = (isNew: boolean) => [isNew ? Refused : Declined];

describe.each(KINDS)("with the %s", (kind) => {
  /** Checks that version 2 fails with that reason and line, and that the rollback finishes the order. */
  async function expectRollback(app: App, reason: string, line: RegExp, effects = ["pay", "ship"]) {
    const deploys = await Deploys.begin(kind, app);
    expect([await deploys.failAndRollBack(), deploys.effects]).toEqual(["succeeded", effects]);
    expect(deploys.errors.map(({ willRetry }) => willRetry)).toEqual([true, true]);
    const { attempts } = await deploys.tasks.get("a");
    expect(attempts.filter(({ failure }) => failure?.reason === reason)).toHaveLength(2);
    const advice = deploys.log.filter((each) => each.includes("roll back") && !each.includes("inexact"));
    expect(advice).toEqual([expect.stringMatching(line), expect.stringMatching(line)]);
    expect(advice[0]).toMatch(/^order .*task a\b.*; the task is retried$/);
    expect(deploys.log.join()).not.toMatch(/secret|--repeat|own name|another name/);
    return deploys;
  }

  /** Checks that the order fails at once, and is refunded. */
  async function expectFinal(deploys: Deploys, reason: string) {
    expect(await deploys.finish()).toBe(reason);
    expect(deploys.errors.map(({ willRetry }) => willRetry)).toEqual([false]);
    await expect.poll(() => deploys.effects.at(-1)).toBe("refund");
  }

  describe("a child's result that does not fit", () => {
    const line = /can't read what task a has saved as "child": the schema rejects the field "region"/;

    test.each<[string, Part]>([
      ["directly", readsChild],
      ["through Promise.all", (c, v) => Promise.all([readsChild(c, v), c.step("other", () => 1)])],
      ["through Promise.any", (c, v) => Promise.any([readsChild(c, v)])],
      ["as the cause of an Error", wraps((cause) => new Error("no account", { cause }))],
    ])("waits for the rollback if it escapes %s", async (_, part) => {
      await expectRollback(paid(part), "STEP_VALUE_INVALID", line);
    });

    test("waits for the rollback although retryOn names only other errors", async () => {
      const app = paid(readsChild, { plain: { retryOn: RangeError } });
      const { errors } = await expectRollback(app, "STEP_VALUE_INVALID", line);
      expect(errors[0]!.error).toBeInstanceOf(Fail);
    });

    test.each([false, true])("is no failure of the step around it, with a finally: %s", async (unlocks) => {
      let tries = 0;
      const app = paid(
        async (context, version) => {
          const read = async () => {
            tries += Number(version.isNew);
            await readsChild(context, version);
            await context.receive("inside", "go");
          };
          try {
            await context.step("outer", read, { attempts: 3, backoff: 0 });
          } finally {
            // This stores the failure of "outer", and counts as handling it.
            if (unlocks && version.isNew) await context.step("unlock", () => {});
          }
          await context.step("next", () => context.client.send("a", "go").then(() => {}));
        },
        { keepFailures: true },
      );
      await expectRollback(app, "STEP_VALUE_INVALID", line);
      expect(tries).toBe(2);
    });

    test("forgets no handled failure, and writes no held checkpoint", async () => {
      const fallback = invoices();
      let status: unknown;
      const app = paid(async (context, version) => {
        await fallback(context, { ...version, isNew: false });
        if (version.isNew) await context.checkpoint("status", "new");
        else status = await context.saved("status");
        await wraps((cause) => new Error("secret", { cause }))(context, version);
      });
      await expectRollback(app, "STEP_VALUE_INVALID", line, ["pay", "invoice", "ship"]);
      expect(status).toBeUndefined();
    });

    const looksUp =
      (isChat: boolean): Part =>
      async (context, { isNew }) => {
        const model = scriptedModel((turn: number) => (turn ? says("done") : [calls("look")]));
        const tools = { look: childTool(account(isNew), tool({ inputSchema: z.object({}) })) };
        const options = isChat ? { replyTo: { id: "m", text: () => "Hello" } } : {};
        await runAgent(context, "agent", new ToolLoopAgent({ model, tools }), { prompt: "Hello" }, options);
      };

    test("marks a chat's reply as failed if no retry follows", async () => {
      const deploys = await Deploys.begin(kind, paid(looksUp(true), { plain: {} }));
      await expectFinal(deploys, "STEP_VALUE_INVALID");
      const { steps } = await deploys.tasks.get("a", { steps: true });
      expect(steps!.map(({ name }) => name)).toContain("agent/failed");
    });

    test.each([false, true])("waits for the rollback in an agent's tool, in a chat: %s", async (isChat) => {
      const app = paid(looksUp(isChat));
      const { tasks } = await expectRollback(app, "STEP_VALUE_INVALID", /as "agent\/.*"region"/);
      const { steps } = await tasks.get("a", { steps: true });
      expect(steps!.map(({ name }) => name)).not.toContain("agent/failed");
    });

    test("can be caught", async () => {
      const app = paid((c, v) => readsChild(c, v).catch(() => c.step("caught", v.does("caught"))));
      const deploys = await Deploys.begin(kind, app);
      expect([await deploys.finish(), deploys.effects]).toEqual(["succeeded", ["pay", "caught", "ship"]]);
      expect(deploys.log).toEqual([]);
    });

    test.each<[string, (error: unknown) => unknown]>([
      ["around", (cause) => new Fail("MINE", "", { cause })],
      ["beside", (error) => new AggregateError([new Fail("MINE"), error])],
    ])("is final with the handler's own Fail %s it", async (_, wrap) => {
      await expectFinal(await Deploys.begin(kind, paid(wraps(wrap))), "MINE");
    });

    test("is final for a function without a policy", async () => {
      const deploys = await Deploys.begin(kind, paid(readsChild, { plain: {} }));
      await expectFinal(deploys, "STEP_VALUE_INVALID");
      expect(deploys.log).toEqual([expect.stringMatching(/roll back.*then retry the task/)]);
    });
  });

  test.each<[string, Part]>([
    ["a child", readsChild],
    [
      "a step",
      ({ step }, { isNew }) => step("child", () => ({ card: "" }), { schema: isNew ? Regional : Account }),
    ],
  ])("the failure names %s whose value does not fit, so no signal is blamed", async (_, part) => {
    const deploys = await Deploys.begin(kind, paid(part, { plain: {} }));
    await expectFinal(deploys, "STEP_VALUE_INVALID");
    await expect(deploys.tasks.wait("a")).rejects.toMatchObject({ step: "child" });
  });

  test("a malformed signal is final", async () => {
    const app = paid(({ receive }) => receive("early", "go", { schema: Account }));
    await expectFinal(await Deploys.begin(kind, app), "STEP_VALUE_INVALID");
  });

  test("a malformed answer to a manual child is final", async () => {
    const app = paid(async ({ start, step, receive, client }) => {
      const child = await start("ask", account(false), null, { manual: true });
      await receive("early", "go");
      await step("answer", () => client.answer(child.id, "{}").then(() => {}));
      (await child.result()).json();
    });
    const deploys = await Deploys.begin(kind, app);
    await expectFinal(deploys, "STEP_VALUE_INVALID");
    await expect(deploys.tasks.wait("a")).rejects.toMatchObject({ step: "ask" });
  });

  describe("a payload that does not fit", () => {
    /** Version 2 needs another field. Version 1 saves only what `save` does. */
    function needsRegion(save: (context: TaskContext) => Promise<unknown>): App {
      return {
        input: (isNew) => (isNew ? Regional : Account),
        async order(context, { task, does }) {
          task.json();
          await save(context);
          await context.receive("confirmed", "go");
          await context.step("ship", does("ship"));
        },
      };
    }

    test.each<[string, (context: TaskContext) => Promise<unknown>]>([
      ["a step", ({ step }) => step("pay", () => 1)],
      ["a checkpoint", ({ checkpoint }) => checkpoint("status", 1)],
      ["a child", ({ start }) => start("child", "nobody", "")],
      ["a clean-up", ({ onAbort }) => onAbort("undo", "refund", "")],
      ["a failure", ({ step }) => step("try", () => Promise.reject(new Error())).catch(() => {})],
    ])("waits for the rollback if the run has saved %s", async (_, save) => {
      const line = /can't read the payload .* the field "region"/;
      await expectRollback(needsRegion(save), "INVALID_PAYLOAD", line, ["ship"]);
    });

    test("is final if the run has saved nothing", async () => {
      const deploys = await Deploys.begin(
        kind,
        needsRegion(async () => {}),
      );
      expect(await deploys.finish()).toBe("INVALID_PAYLOAD");
      expect(deploys.errors).toMatchObject([{ willRetry: false }]);
    });

    test("is final if the handler itself says so", async () => {
      const app = paid(async (_, { isNew }) => isNew && Promise.reject(new Fail("INVALID_PAYLOAD")));
      await expectFinal(await Deploys.begin(kind, app), "INVALID_PAYLOAD");
    });
  });

  describe("a name of another kind of call", () => {
    const asStep: Part = ({ step }) => step("x", () => 1);
    const asChild: Part = ({ call }) => call("x", "account", "");
    const asSleep: Part = ({ sleep }) => sleep("x", "1h");
    /** The assignment does not have the sleep, which is not over. */
    const asTimeLimit: Part = ({ sleep, receive, client, step }) =>
      Promise.race([sleep("x", "1h"), receive("early", "go")]).then(() =>
        step("next", () => client.send("a", "go").then(() => {})),
      );
    const changes = (from: Part, to: Part) => paid((c, v) => (v.isNew ? to : from)(c, v));

    test.each<[string, Part, Part]>([
      ["a step becomes a child", asStep, asChild],
      ["a step becomes a sleep", asStep, asSleep],
      ["a child becomes a step", asChild, asStep],
      ["a child is read with saved", asChild, ({ saved }) => saved("x")],
      ["a running sleep becomes a child", asTimeLimit, asChild],
      ["a running sleep becomes a receive", asTimeLimit, ({ receive }) => receive("x", "go")],
    ])("waits for the rollback if %s", async (_, from, to) => {
      await expectRollback(changes(from, to), "STEP_NAME_REUSED", /uses "x" for another kind of call/);
    });

    test("is final if a running sleep becomes a step, whose function each retry would repeat", async () => {
      const deploys = await Deploys.begin(
        kind,
        changes(asTimeLimit, ({ step }, { does }) => step("x", does("x"))),
      );
      await expectFinal(deploys, "STEP_NAME_REUSED");
      expect(deploys.effects).toEqual(["pay", "x", "refund"]);
      expect(deploys.log).toEqual([expect.stringContaining("roll back")]);
    });

    test("is final if one pass uses it twice", async () => {
      const app = changes(asStep, (c, v) => asStep(c, v).then(() => asChild(c, v)));
      await expectFinal(await Deploys.begin(kind, app), "STEP_NAME_REUSED");
    });
  });

  describe.each([false, true])("an error that is no longer caught, with keepFailures: %s", (keepFailures) => {
    const line = /no longer catches, in task a, the error of "card"/;
    const options = { keepFailures, errors: declared };

    test("waits for the rollback", async () => {
      await expectRollback(paid(invoices(), options), "STEP_OUTCOME_CHANGED", line, [
        "pay",
        "invoice",
        "ship",
      ]);
    });

    test("uses no try of the step around it", async () => {
      const fallback = invoices((cause) => new Error("no payment", { cause }));
      let tries = 0;
      const inner = async (context: TaskContext, version: Version) => {
        tries += Number(version.isNew);
        await fallback(context, version);
        await context.receive("inside", "go");
        await context.client.send("a", "go");
      };
      const app = paid((c, v) => c.step("outer", () => inner(c, v), { attempts: 3, backoff: 0 }), options);
      await expectRollback(app, "STEP_OUTCOME_CHANGED", line, ["pay", "invoice", "ship"]);
      expect(tries).toBe(2);
    });

    test.each<[string, string, (error: unknown) => unknown, App["plain"]]>([
      ["in the handler's own Fail", "MINE", (cause) => new Fail("MINE", "", { cause }), undefined],
      ["for a function without a policy", "HANDLER_ERROR", (error) => error, {}],
    ])("is final %s, with no advice to repeat the step", async (_, reason, wrap, plain) => {
      const deploys = await Deploys.begin(kind, paid(invoices(wrap), { ...options, plain }));
      await expectFinal(deploys, reason);
      expect(deploys.log.join()).not.toContain("--repeat");
    });
  });

  describe.each([false, true])("an abandoned failure, with keepFailures: %s", (keepFailures) => {
    const line = /no longer catches, in task a, the error of "card"/;
    const options = { keepFailures, errors: declared };
    const effects = ["pay", "invoice", "ship"];

    describe.each<[string, (part: Part) => Part]>([
      ["in the handler", (part) => part],
      ["inside a step", enclosed],
      ["inside a step whose error is handled", (part) => paging(enclosed(part))],
    ])("%s", (_, place) => {
      test.each<[string, Renamed]>([
        ["an Error", [Declined, Refused]],
        ["a Fail", [FinallyDeclined, FinallyRefused]],
      ])("waits for the rollback if %s escapes after another step", async (_, classes) => {
        const errors = (isNew: boolean) => [classes[Number(isNew)]!];
        const app = paid(place(invoices(alerts, classes)), { keepFailures, errors });
        await expectRollback(app, "STEP_OUTCOME_CHANGED", line, effects);
      });

      test.each<[string, string, Parameters<typeof invoices>[0]]>([
        ["a Retry around it", "MINE", (cause) => new Retry("later", { cause, reason: "MINE" })],
        ["a Retry without a cause", "MINE", () => new Retry("later", { reason: "MINE" })],
        ["a Retry after a step", "MINE", (cause, c) => alerts(new Retry("", { cause, reason: "MINE" }), c)],
        ["a TypeError", "HANDLER_ERROR", (error) => (error as { bank: { code: string } }).bank.code],
        ["an error that quotes it", "HANDLER_ERROR", (error) => new Error((error as Error).message)],
      ])("outlasts the retries after %s", async (_, reason, escape) => {
        const deploys = await Deploys.begin(kind, paid(place(invoices(escape)), options));
        expect([await deploys.failAndRollBack(), deploys.effects]).toEqual(["succeeded", effects]);
        const { attempts } = await deploys.tasks.get("a");
        expect(attempts.filter(({ failure }) => failure?.reason === reason)).toHaveLength(2);
        expect(deploys.log.join()).not.toContain("--repeat");
      });

      test.each<[string, string, Parameters<typeof invoices>[0], App["plain"]]>([
        ["a Fail around it", "MINE", (cause) => new Fail("MINE", "", { cause }), undefined],
        ["a Fail without a cause", "MINE", () => new Fail("MINE"), undefined],
        ["its escape from a function without a policy", "HANDLER_ERROR", alerts, {}],
      ])("outlasts an operator's retries after %s", async (_, reason, escape, plain) => {
        const part = place(invoices(escape));
        const deploys = await Deploys.begin(kind, {
          ...options,
          plain,
          async order(context, version) {
            await part(context, version);
            await context.receive("confirmed", "go");
          },
        });
        expect(await deploys.finish()).toBe(reason);
        await deploys.tasks.retry("a");
        expect(await deploys.outcome()).toBe(reason);
        await deploys.deploy(1);
        await deploys.tasks.retry("a");
        expect([await deploys.outcome(), deploys.effects]).toEqual(["succeeded", ["invoice"]]);
        expect(deploys.log.join()).not.toContain("--repeat");
      });
    });

    test("waits for the rollback if it escapes after a wait that the old code has too", async () => {
      const late = async (error: unknown, { receive }: TaskContext) => {
        await receive("confirmed", "go");
        return error;
      };
      await expectRollback(paid(invoices(late), { keepFailures }), "STEP_OUTCOME_CHANGED", line, effects);
    });

    test("keeps the failures that have led to it", async () => {
      const fallback = invoices(() => new Retry("later"));
      let declines = 1;
      const part: Part = (context, version) =>
        context
          .step("bank", () => (declines-- > 0 ? Promise.reject(new Error()) : version.does("bank")()))
          .catch(() => fallback(context, version));
      const deploys = await Deploys.begin(kind, paid(part, options));
      expect([await deploys.failAndRollBack(), deploys.effects]).toEqual(["succeeded", effects]);
    });

    test("can be caught after another step", async () => {
      const part = invoices(alerts);
      const app = paid((c, v) => part(c, v).catch(() => c.step("caught", v.does("caught"))), options);
      const deploys = await Deploys.begin(kind, app);
      expect(await deploys.finish()).toBe("succeeded");
      expect(deploys.effects).toEqual(["pay", "invoice", "caught", "ship"]);
    });
  });

  describe.each([true, false])("without a deploy, and with declared errors: %s", (isDeclared) => {
    test.each([false, true])(
      "a repeated step may change the call after a later failure, with keepFailures: %s",
      async (keepFailures) => {
        const declined = new Set<string>();
        const deploys = await Deploys.open(kind, {
          keepFailures,
          errors: () => (isDeclared ? [FinallyDeclined] : []),
          async order({ step }, { does }) {
            const failed = new Map<string, unknown>();
            for (const name of ["hotel", "flight"]) {
              const book = () => {
                if (declined.has(name)) return does(name)();
                declined.add(name);
                throw new FinallyDeclined(name.toUpperCase());
              };
              await step(name, book).catch((error: unknown) => failed.set(name, error));
            }
            for (const name of failed.keys()) await step(`release/${name}`, () => {});
            if (failed.size > 0) throw [...failed.values()][0];
          },
        });
        await deploys.deploy(1);
        await deploys.enqueue();
        expect(await deploys.outcome()).toBe("HOTEL");
        await deploys.tasks.retry("a", keepFailures ? { repeat: ["hotel"] } : {});
        const expected = keepFailures ? ["FLIGHT", ["hotel"]] : ["succeeded", ["hotel", "flight"]];
        expect([await deploys.outcome(), deploys.effects]).toEqual(expected);
      },
    );
  });

  test.each<[string, Renamed]>([
    ["is renamed", [Declined, Refused]],
    ["gets another base", [Declined, REBASED]],
  ])("waits for the rollback if a class that is not declared %s", async (_, classes) => {
    const line = /no longer catches, in task a, the error of "card"/;
    const app = paid(invoices(undefined, classes));
    await expectRollback(app, "STEP_OUTCOME_CHANGED", line, ["pay", "invoice", "ship"]);
  });

  test("the warning about a class that is not declared advises a rollback after a renaming", async () => {
    const part = invoices();
    const app = paid((c, v) => part(c, v).catch(() => {}), { errors: declared });
    const deploys = await Deploys.begin(kind, app);
    expect(await deploys.finish()).toBe("succeeded");
    expect(deploys.log).toEqual([
      expect.stringMatching(/errors: \[Declined\].*; after a deploy that has renamed the class, roll back$/),
    ]);
  });

  test("the handler's own Retry around an error that is no longer caught keeps its reason", async () => {
    const part = invoices((cause) => new Retry("later", { cause, reason: "MINE" }));
    const deploys = await Deploys.begin(kind, paid(part, { keepFailures: true, errors: declared }));
    expect(await deploys.failAndRollBack()).toBe("succeeded");
    expect(deploys.errors).toMatchObject([{ error: { reason: "MINE" } }, { error: { reason: "MINE" } }]);
    expect(deploys.effects).toEqual(["pay", "invoice", "ship"]);
    expect(deploys.log.join()).not.toContain("--repeat");
  });

  test("an error that a cursor lets escape keeps its reason", async () => {
    const app = paid(
      async ({ step, saved, checkpoint }, { does }) => {
        try {
          await step("card", () => Promise.reject(new Fail("DECLINED")));
        } catch (error) {
          if (await saved("invoiced")) throw error;
          await step("invoice", does("invoice"));
          await checkpoint("invoiced", true);
        }
      },
      { keepFailures: true },
    );
    await expectFinal(await Deploys.begin(kind, app), "DECLINED");
  });

  test("a decision whose copy lacks what the new code reads waits for the rollback", async () => {
    const declined = () => Promise.reject(Object.assign(new Error("secret"), { headers: { final: true } }));
    const app = paid(
      ({ step }, { isNew, does }) =>
        step("card", declined).catch((error: { headers?: object }) => {
          const name = isNew && !error.headers ? "second bank" : "invoice";
          return step(name, does(name));
        }),
      { keepFailures: true },
    );
    const line = /needs more of the error of "card" .* use headers inside the step/;
    await expectRollback(app, "STEP_OUTCOME_CHANGED", line, ["pay", "invoice", "ship"]);
  });

  describe.each([true, Account] as const)("a child job that gains a result (%#)", (output) => {
    const job = (hasResult: boolean) =>
      hasResult ? defineJob<null, unknown>("gains", { output }) : defineJob<null>("gains");
    const gains = (hasResult: (isNew: boolean) => boolean, reads = false) =>
      paid(
        async ({ call }, { isNew }) => {
          const result = await call("child", job(hasResult(isNew)), null);
          if (reads) result.json();
        },
        { others: (worker, { isNew }) => worker.task(job(hasResult(isNew)), () => ({ card: "secret" })) },
      );

    test.each([true, false])(
      "does not disturb a parent that ignores it, in the new code: %s",
      async (gained) => {
        const deploys = await Deploys.begin(
          kind,
          gains((isNew) => isNew === gained),
        );
        expect([await deploys.finish(), deploys.effects, deploys.log]).toEqual([
          "succeeded",
          ["pay", "ship"],
          [],
        ]);
      },
    );

    test("lets a parent that reads the missing result wait for the rollback", async () => {
      await expectRollback(
        gains((isNew) => isNew, true),
        "STEP_VALUE_INVALID",
        /saved as "child"/,
      );
    });
  });
});

test("handlers in processes wait for the rollback", async () => {
  const { grpc } = await balancer();
  const tasks = client(grpc);
  const ids = ["result", "payload", "name", "error"];
  const serve = async (version: number, work: () => Promise<unknown>) => {
    const { child, ended, output } = node("test/rollback-worker.mjs", json({ balancer: grpc, version }));
    await work();
    child.kill();
    expect(await ended).toBe(0);
    return output();
  };
  const each = (action: (id: string) => Promise<unknown>) => Promise.all(ids.map(action));
  const becomes = (state: object) => each((id) => expect.poll(() => tasks.get(id)).toMatchObject(state));

  await each((id) => tasks.enqueue(order, { id, card: "secret" }, { id }));
  const first = await serve(1, () => becomes({ awaitedSignals: ["go"] }));
  await each((id) => tasks.send(id, "go"));
  const second = await serve(2, () => becomes({ state: "scheduled", failedAttempts: 1 }));
  await each((id) => tasks.runNow(id));
  const third = await serve(1, () => each((id) => tasks.wait(id)));

  for (const id of ids) expect(second).toMatch(RegExp(`order .*task ${id}\\b.*roll back.*is retried`));
  expect(second).not.toMatch(/secret|^effect/m);
  const effects = (output: string) => output.match(/(?<=^effect ).*/gm)!.sort();
  expect(effects(first)).toEqual(ids.flatMap((id) => [`${id} card`, `${id} invoice`]).sort());
  expect(effects(third)).toEqual(ids.map((id) => `${id} ship`).sort());
});
