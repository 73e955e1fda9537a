// Tests what docs/guides/changing-code.md says about changes that the SDK can't detect, and about the safe way.

import { defineJob, Fail } from "@reparto/sdk/node";
import { describe, expect, test } from "vitest";
import { Deploys, KINDS, type App } from "./deploys.js";
import { all } from "./setup.js";

/** Each call returns another class, as another module has. */
const declinedClass = () => class Declined extends Error {};

describe.each(KINDS)("with the %s", (kind) => {
  /** Returns the effects of an order that version 1 begins, and version 2 finishes. */
  async function effectsOf(app: App): Promise<string[]> {
    const deploys = await Deploys.begin(kind, app);
    expect(await deploys.finish()).toBe("succeeded");
    return deploys.effects;
  }

  test("swapping a step and its fallback pays both", async () => {
    const effects = await effectsOf({
      async order({ step, receive }, { isNew, does }) {
        const [first, second] = isNew ? ["invoice", "card"] : ["card", "invoice"];
        await step(first, does(first)).catch(() => step(second, does(second)));
        await receive("confirmed", "go");
      },
    });
    expect(effects).toEqual(["card", "invoice"]);
  });

  test("a renamed clean-up runs twice", async () => {
    const deploys = await Deploys.begin(kind, {
      async order({ onAbort, receive }, { isNew }) {
        await onAbort(isNew ? "give back" : "undo", "refund", "");
        await receive("confirmed", "go");
        throw new Fail("SOLD_OUT");
      },
    });
    expect(await deploys.finish()).toBe("SOLD_OUT");
    await expect.poll(() => deploys.effects).toEqual(["refund", "refund"]);
  });

  describe.each([true, false])("a caught error, declared: %s", (isDeclared) => {
    const Declined = declinedClass();
    class Refused extends Error {}
    class BankError extends Error {}
    const Derived = class Declined extends BankError {};

    /** Version 1 throws a `Declined` with "no funds". Version 2 has this class, and looks for this text. */
    const falls = (New: new () => Error, text = "no funds"): App => ({
      errors: (isNew) => (isDeclared ? [isNew ? New : Declined] : []),
      async order({ step, receive }, { isNew, does }) {
        await step("card", () => Promise.reject(new Declined("no funds"))).catch((error: Error) => {
          const matches = isNew ? error instanceof New && error.message === text : error instanceof Declined;
          const name = matches ? "invoice" : "second bank";
          return step(name, does(name));
        });
        await receive("confirmed", "go");
      },
    });

    test("keeps its branch if its class moves", async () => {
      expect(await effectsOf(falls(declinedClass()))).toEqual(["invoice"]);
    });

    test.each([
      ["its class is renamed", falls(Refused)],
      ["its class gets another base class", falls(Derived)],
      ["the handler looks for another wording", falls(Declined, "insufficient funds")],
    ])("changes the branch if %s", async (_, app) => {
      expect(await effectsOf(app)).toEqual(["invoice", "second bank"]);
    });
  });

  test.each([
    ["adds", ["mail", "invoice"], ["invoice", "mail"]],
    ["removes", [], ["invoice"]],
    ["replaces", ["mail"], ["invoice", "mail"]],
  ])("a run continues if a deploy %s the call after a caught error", async (_, names, expected) => {
    const effects = await effectsOf({
      async order({ step, receive }, { isNew, does }) {
        await step("card", () => Promise.reject(new Error("declined"))).catch(() => {});
        for (const name of isNew ? names : ["invoice"]) await step(name, does(name));
        await receive("confirmed", "go");
      },
    });
    expect(effects).toEqual(expected);
  });

  describe("a run that waits at a receive", () => {
    /** Version 2 has this receive in place of the old one, or none. */
    const receives = (replacement?: [name: string, signal: string]): App => ({
      async order({ step, receive }, { isNew, does }) {
        const wait = isNew ? replacement : (["confirmed", "go"] as const);
        if (wait) await receive(wait[0], wait[1]);
        await step("ship", does("ship"));
      },
    });

    /** A later order shows that version 2 runs. */
    async function expectStranded(deploys: Deploys, signal?: string) {
      await deploys.enqueue("b");
      if (signal) await deploys.tasks.send("b", signal);
      expect(await deploys.outcome("b")).toBe("succeeded");
      await deploys.tasks.runNow("a").catch(() => {});
      expect(await deploys.tasks.get("a")).toMatchObject({ attempt: 1, awaitedSignals: ["go"] });
    }

    test.each([
      ["removes it", undefined],
      ["renames it", ["approved", "go"] as [string, string]],
    ])("stays until the old signal comes if a deploy %s", async (_, replacement) => {
      const deploys = await Deploys.begin(kind, receives(replacement));
      await expectStranded(deploys, replacement?.[1]);
      expect([await deploys.finish(), deploys.effects]).toEqual(["succeeded", ["ship", "ship"]]);
    });

    test("needs both signals if a deploy renames the signal", async () => {
      const deploys = await Deploys.begin(kind, receives(["confirmed", "approve"]));
      await deploys.tasks.send("a", "approve");
      await expectStranded(deploys, "approve");
      expect([await deploys.finish(), deploys.effects]).toEqual(["succeeded", ["ship", "ship"]]);
    });
  });

  test("a run that has passed a receive waits again if a deploy renames it", async () => {
    const deploys = await Deploys.begin(kind, {
      async order({ step, receive, client }, { isNew }) {
        await step("ask", () => client.send("a", "approve").then(() => {}));
        await receive(isNew ? "accepted" : "approved", "approve");
        await receive("confirmed", "go");
      },
    });
    await deploys.tasks.send("a", "go");
    await deploys.waitsFor("approve");
    expect(await deploys.finish("approve")).toBe("succeeded");
  });

  test("a child under a function's new name has no worker after a rollback", async () => {
    const deploys = await Deploys.open(kind, {
      async order({ start, receive }, { isNew }) {
        const child = await start("mail", isNew ? "mail.send" : "mail", "");
        await receive("confirmed", "go");
        await child.result();
      },
      // Version 2 has not got to the child before the rollback.
      others: (worker, { does }) => worker.task("mail", does("mail")),
    });
    await deploys.deploy(2);
    await deploys.enqueue();
    await deploys.waitsFor("go");
    await deploys.deploy(1);
    await deploys.tasks.send("a", "go");
    await deploys.enqueue("b");
    await deploys.tasks.send("b", "go");
    expect([await deploys.outcome("b"), deploys.effects]).toEqual(["succeeded", ["mail"]]);
    await expect.poll(() => deploys.tasks.get("a")).toMatchObject({ attempt: 2, state: "scheduled" });
    const waiting = await all(deploys.tasks.list({ function: "mail.send" }));
    expect(waiting).toMatchObject([{ state: "queued" }]);
  });

  test("a job with a new name beside the old handler pays each order once", async () => {
    const next = defineJob<null>("order.v2");
    const deploys = await Deploys.begin(kind, {
      async order({ step, receive }, { does }) {
        await step("card", does("old card")).catch(() => step("invoice", does("old invoice")));
        await receive("confirmed", "go");
      },
      others: (worker, { isNew, does }) =>
        isNew &&
        worker.task(next, (_, { step }) =>
          step("invoice", does("new invoice")).catch(() => step("card", does("new card"))),
        ),
    });
    await deploys.tasks.run(next, null);
    expect([await deploys.finish(), deploys.effects]).toEqual(["succeeded", ["old card", "new invoice"]]);
  });
});
