// Kept failures, the repair of children, and the backoffs of steps.

import { ChildFailed, Retry, Snooze, Worker, type RunHandler } from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import { describe, expect, onTestFinished, test } from "vitest";
import { all, balancer, client, logger } from "./setup.js";

/** Each call fails until they are mended. */
class Banks {
  readonly calls: string[] = [];
  mended = false;

  call(name: string): void {
    this.calls.push(name);
    if (!this.mended) throw new RangeError(`${name} is down`);
  }
}

describe.each([true, false])("with keepFailures: %s", (keepFailures) => {
  test.each([new Snooze(1), new Retry("later"), new Retry("as first is down")])(
    "a fallback ends with %s",
    async (ending) => {
      const banks = new Banks();
      const warnings: string[] = [];
      const c = new FakeClient({ keepFailures, logger: { info() {}, warn: (text) => warnings.push(text) } });
      c.task("main", async (task, { step }) => {
        await step("first", () => banks.call("first")).catch(() => {});
        await step("second", () => banks.calls.push("second"));
        if (task.attempt === 1) throw ending;
      });
      await c.run("main", "");
      expect(banks.calls).toEqual(keepFailures ? ["first", "second"] : ["first", "second", "first"]);
      expect(warnings.join().includes("--repeat")).toBe(keepFailures);
    },
  );
});

describe.each(["balancer", "fake"])("with the %s", (kind) => {
  async function start(main: RunHandler, child: RunHandler = () => {}) {
    const b = kind === "balancer" ? await balancer() : undefined;
    const w = new Worker({ balancer: b?.grpc ?? "127.0.0.1:2", logger, drainTimeout: 1 });
    w.task("main", main)
      .task("child", child)
      .task("undo", () => {});
    if (b) w.run().catch(() => {});
    onTestFinished(() => w.stop());
    const c = b ? client(b.http, "http") : new FakeClient({ checkReplay: true }).serve(w);
    await c.enqueue("main", "", { id: "main" });
    return c;
  }

  test("a failed fallback keeps the failure of a child", async () => {
    const banks = new Banks();
    const main: RunHandler = async (_, { call, step }) => {
      try {
        await call("first", "child", "");
      } catch (error) {
        if (!(error instanceof ChildFailed)) throw error;
        await step("second", () => banks.call("second"));
      }
    };
    const c = await start(main, () => banks.call("first"));
    await expect(c.wait("main")).rejects.toThrow("second is down");
    banks.mended = true;
    expect((await c.retry("main")).keptChildren).toEqual(["first"]);
    await c.wait("main");
    expect(banks.calls).toEqual(["first", "second", "second"]);
  });

  test("the retry of a child from a name retries its parent", async () => {
    const banks = new Banks();
    const order: RunHandler = async (_, { onAbort, step }) => {
      await step("charge", () => banks.calls.push("charge"));
      await onAbort("undo", "undo", "");
      await step("reserve", () => banks.call("reserve"));
    };
    const c = await start(async (_, { call }) => void (await call("item", "child", "")), order);
    await expect(c.wait("main")).rejects.toThrow("reserve is down");
    const [child] = await all(c.list({ parentId: "main" }));
    for await (const cleanUp of c.list({ parentId: child!.id })) await c.wait(cleanUp.id);
    banks.mended = true;
    const info = await c.retry(child!.id, { fromName: "reserve" });
    expect(info).toMatchObject({ newKeys: ["reserve"], retriedAncestors: ["main"] });
    await c.wait("main");
    expect(banks.calls).toEqual(["charge", "reserve", "reserve"]);
  });

  /** Lets the run fail, mends the banks, and retries it after a dry run. Returns the plan of both. */
  async function repaired(c: Awaited<ReturnType<typeof start>>, banks: Banks, options: object) {
    await expect(c.wait("main")).rejects.toThrow("is down");
    for await (const child of c.list({ parentId: "main" })) if (child.cleanUp) await c.wait(child.id);
    banks.mended = true;
    banks.calls.length = 0;
    const { plan } = await c.retry("main", { ...options, dryRun: true });
    await expect(c.wait("main")).rejects.toThrow("is down");
    expect((await c.retry("main", options)).plan).toEqual(plan);
    await c.wait("main");
    return plan!;
  }

  test("a retry from the end names each clean-up, and repeats nothing", async () => {
    const banks = new Banks();
    const c = await start(async (_, { onAbort, step }) => {
      await step("charge", () => banks.calls.push("charge"));
      await onAbort("late", "undo", "");
      if (!banks.mended) throw new RangeError("the shop is down");
    });
    const plan = await repaired(c, banks, { fromName: ":end" });
    expect(plan).toMatchObject({ cleanUps: ["late"], repeated: [], newKeys: [] });
    expect(banks.calls).toEqual([]);
  });

  test.each(["parallel", "nested", "sequential"])("a plan knows whether steps were %s", async (form) => {
    const banks = new Banks();
    const c = await start(async (_, { step }) => {
      const pay = (name: string) => step(name, () => banks.call(name));
      await step("first", () => {}, { attempts: 2 });
      if (form === "parallel") await Promise.all([pay("a"), pay("b")]);
      else await (form === "nested" ? step("outer", () => pay("a")) : pay("a"));
    });
    expect((await repaired(c, banks, { fromName: "first" })).incomplete).toBe(form !== "sequential");
  });

  test("bulk calls remove an owed clean-up only by its function", async () => {
    const c = await start(async (_, { onAbort }) => {
      await onAbort("undo", "release", "");
      throw new RangeError("the shop is down");
    });
    await expect(c.wait("main")).rejects.toThrow("is down");
    expect(await c.cancelTasks({ idPrefix: "main" })).toMatchObject({ matched: 0, cleanUps: 1 });
    expect(await c.deleteTasks({ idPrefix: "main" })).toMatchObject({ matched: 0, needed: 1 });
    expect((await c.cancelTasks({ function: "release" })).changed).toBe(1);
    expect((await c.deleteTasks({ idPrefix: "main" })).changed).toBe(2);
  });

  describe.each([true, false])("a retry that names no failure: %s", (stays) => {
    test.each(["fails", "pauses", "step", "child", "clean-up", "checkpoint"])(
      "from a fallback: %s",
      async (fallback) => {
        const banks = new Banks();
        const c = await start(
          async (_, { call, checkpoint, onAbort, step }) => {
            await onAbort("undo", "undo", "");
            await step("reserve", () => {});
            await step("first", () => banks.call("first")).catch(async () => {
              if (fallback === "clean-up") await onAbort("refund", "undo", "");
              if (fallback === "checkpoint") await checkpoint("status", 1);
              if (fallback === "child") await call("second", "child", "");
              else if (fallback === "pauses")
                await step("second", () => banks.call("second"), { attempts: 2, backoff: 1500 });
              else
                await step("second", () =>
                  fallback === "fails" ? banks.call("second") : void banks.calls.push("second"),
                );
            });
            await step("ship", () => banks.call("ship"));
          },
          () => void banks.calls.push("second"),
        );
        const plan = await repaired(c, banks, { fromName: "second", repeat: stays ? [] : ["first"] });
        expect(plan.repeated).toEqual(["fails", "pauses"].includes(fallback) ? [] : ["second"]);
        expect(plan.maybeUndone).toContain("reserve");
        expect(stays ? plan.keptFailures : plan.forgottenFailures).toEqual(["first"]);
        expect(banks.calls).toEqual([stays ? "second" : "first", "ship"]);
      },
    );

    test.each(["report", undefined])("from %s, after a failed child", async (fromName) => {
      const banks = new Banks();
      const main: RunHandler = async (_, { call, step }) => {
        await call("pay", "child", "").catch((error) => {
          if (!(error instanceof ChildFailed)) throw error;
        });
        await step("report", () => {});
        await step("ship", () => banks.call("ship"));
      };
      const c = await start(main, () => banks.call("pay"));
      const plan = await repaired(c, banks, { fromName, repeat: stays ? [] : ["pay"] });
      expect(stays ? plan.keptChildren : plan.forgottenFailures).toEqual(["pay"]);
      expect(banks.calls).toEqual(stays ? ["ship"] : ["pay", "ship"]);
    });
  });

  // The journal has no record of a clean-up, so only the step after it can keep the failure.
  test.each([{ fromName: "refund" }, { fromName: "release" }, { fromName: "second" }])(
    "two retries from $fromName keep a failure that clean-ups have followed",
    async (options) => {
      const banks = new Banks();
      const c = await start(async (_, { onAbort, step }) => {
        await step("first", () => banks.call("first")).catch(async () => {
          await onAbort("refund", "undo", "");
          await onAbort("release", "undo", "");
          await step("second", () => void banks.calls.push("second"));
        });
        await step("ship", () => banks.call("ship"));
      });
      await expect(c.wait("main")).rejects.toThrow("ship is down");
      for await (const cleanUp of c.list({ parentId: "main" })) await c.wait(cleanUp.id);
      await c.retry("main", options);
      await expect(c.wait("main")).rejects.toThrow("ship is down");
      expect(banks.calls).toEqual(["first", "second", "ship", "second", "ship"]);

      const plan = await repaired(c, banks, options);
      expect(plan.keptFailures).toEqual(["first"]);
      expect(banks.calls).toEqual(["second", "ship"]);
    },
  );

  test("the backoff of a step shows its error, and can be ended", async () => {
    const banks = new Banks();
    const c = await start((_, { step }) =>
      step("charge", () => banks.call("bank"), { attempts: 2, backoff: "1h" }),
    );
    const failure = { step: "charge", message: "bank is down", errorType: "RangeError" };
    await expect.poll(() => c.get("main")).toMatchObject({ stepBackoff: true, attempts: [{ failure }] });
    banks.mended = true;
    await c.runNow("main");
    await c.wait("main");
    expect(banks.calls).toEqual(["bank", "bank"]);
  });
});
