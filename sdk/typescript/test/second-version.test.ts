// Tests jobs that one version of an application has begun, and another version continues; see
// docs/guides/changing-code.md.

import { defineJob, json, type TaskContext } from "@reparto/sdk/node";
import { call, FakeClient } from "@reparto/sdk/testing";
import { type } from "arktype";
import { describe, expect, test, vi } from "vitest";
import { z } from "zod";
import { balancer, client, logger, node } from "./setup.js";
import { Effects, simulate } from "./simulated-run.js";
import { pause } from "./virtual-time.js";

test.each([false, true])(
  "a deploy and its rollback repeat nothing, with processes: %s",
  async (processes) => {
    const { grpc } = await balancer();
    const tasks = client(grpc);
    const deploy = (version: number, cutoff?: Date) =>
      node("test/versioned-worker.mjs", json({ balancer: grpc, processes, version, cutoff }));
    const stop = async ({ child, ended }: ReturnType<typeof deploy>) => {
      child.kill();
      expect(await ended).toBe(0);
    };
    const enqueue = (name: string, id: string, input: object = {}) =>
      tasks.enqueue(defineJob(name, { backoff: { initial: "1h" } }), input, { id });
    const waits = (id: string) => expect.poll(() => tasks.get(id)).toMatchObject({ awaitedSignals: ["go"] });
    const backsOff = (id: string) =>
      expect.poll(() => tasks.get(id)).toMatchObject({ state: "scheduled", failedAttempts: 1 });

    const first = deploy(1);
    const runs = ["order", "import", "signup"];
    for (const name of runs) await enqueue(name, name);
    for (const id of runs) await waits(id);
    await stop(first);
    await enqueue("mail", "old-mail", { to: "ada", fax: "1" });
    await enqueue("invoice", "invoice", { card: "secret" });
    await enqueue("signup", "late-signup");

    const second = deploy(2, (await tasks.get("late-signup")).enqueuedAt);
    await enqueue("mail.send", "new-mail", { to: "bob", locale: "de" });
    for (const id of [...runs, "late-signup"]) await tasks.send(id, "go");
    for (const id of ["order", "import", "old-mail", "new-mail"]) await backsOff(id);
    for (const id of ["old-mail", "new-mail"]) await tasks.runNow(id);
    for (const id of ["old-mail", "new-mail", "signup", "late-signup"]) await tasks.wait(id);
    await expect(tasks.wait("invoice")).rejects.toMatchObject({ reason: "INVALID_PAYLOAD" });
    await stop(second);
    expect(second.output()).toMatch(
      /order can't read what task order has saved as "first".*"fee".*roll back/,
    );
    expect(second.output()).toMatch(/import can't read what task import has saved as "cursor".*is retried/);
    expect(second.output()).toMatch(/invoice has failed for task invoice with INVALID_PAYLOAD/);
    expect(second.output()).not.toContain("secret");

    const third = deploy(1);
    for (const id of ["order", "import"]) await tasks.runNow(id);
    await tasks.retry("invoice");
    for (const id of ["import", "invoice"]) await tasks.wait(id);
    expect((await tasks.wait("order")).json()).toEqual({ card: "secret" });
    await stop(third);

    const effects = [first, second, third].map(({ output }) =>
      output()
        .match(/(?<=^effect ).*/gm)!
        .sort(),
    );
    expect(effects).toEqual([
      ["import page", "order first", "signup survey"],
      ["late-signup verify", "late-signup welcome", "new-mail de", "old-mail en", "signup welcome"],
      ["invoice sent"],
    ]);
  },
);

describe("a saved value that the schema rejects", () => {
  const order = defineJob<null>("order", { maxAttempts: 3 });
  const strict = z.object({ fee: z.number() });
  const pay = () => ({ fee: "secret" });

  /** Saves the step "pay" in the first attempt, and runs `code` in later attempts, as after a deploy. */
  async function redeploy(
    code: (context: TaskContext) => Promise<unknown>,
    fn: string | typeof order = order,
  ) {
    const warn = vi.fn();
    const fake = new FakeClient({ logger: { ...logger, warn } }).task(fn, async ({ attempt }, context) => {
      if (attempt > 1) return await code(context);
      await context.step("pay", pay);
      await context.sleep("wait", "1s");
    });
    await fake.enqueue(order, null, { id: "a" });
    await fake.advance("1s");
    return {
      task: await fake.get("a", { steps: true }),
      recorded: fake.recorded,
      log: warn.mock.calls.flat(),
    };
  }

  test.each<[string, (context: TaskContext, effect: () => void) => unknown]>([
    ["returns", () => "done"],
    ["throws another error", () => Promise.reject(new Error("other"))],
    ["falls back", ({ step }, effect) => step("second", effect)],
    ["tries again", ({ step }, effect) => step("pay", effect)],
    ["starts a child", ({ start }) => start("child", "refund", "")],
    ["saves a checkpoint", ({ checkpoint }) => checkpoint("status", "failed")],
    ["closes its inbox", ({ closeInbox }) => closeInbox("end")],
    ["begins again", ({ beginAgain }) => beginAgain(null)],
  ])("ends each attempt of a handler that %s, also inside a step", async (_, react) => {
    const effect = vi.fn();
    const plain = (context: TaskContext) =>
      context.step("pay", effect, strict).catch(() => react(context, effect));
    const nested = (context: TaskContext) => context.step("outer", () => plain(context), { attempts: 3 });
    for (const code of [plain, nested]) {
      const { task, recorded, log } = await redeploy(code);
      expect(task).toMatchObject({ failedAttempts: 3, failure: { reason: "STEP_VALUE_INVALID" } });
      expect(task.steps!.map(({ name }) => name)).toEqual(["pay", "wait"]);
      expect([recorded.length, effect.mock.calls.length, log.length]).toEqual([1, 0, 3]);
    }
  });

  test("is not saved by a step that has caught the error of saved", async () => {
    const { task } = await redeploy(({ step, saved }) =>
      step("outer", () => saved("pay", strict).catch(() => 0)),
    );
    expect(task.steps!.map(({ name }) => name)).toEqual(["pay", "wait"]);
  });

  test.each([
    ["an async schema", z.any().refine(() => Promise.resolve(false)), "the schema rejects the value"],
    ["ArkType", type({ fee: "'none'" }), 'the schema rejects the field "fee"'],
    ["Zod's parse", (value: unknown) => strict.parse(value), 'the schema rejects the field "*"'],
    ["a function", (value: unknown) => BigInt(json(value)), 'decoding has thrown "SyntaxError"'],
  ])("fails a function without retries, and is not quoted in the log by %s", async (_, schema, reason) => {
    const { log } = await redeploy(({ step }) => step("pay", pay, { schema }), "order");
    expect(log).toEqual([
      `order can't read what task a has saved as "pay": ${reason}: ` +
        "make the schema read the old value, or roll back if a deploy has caused this; otherwise cancel the run; " +
        "the task has failed with STEP_VALUE_INVALID: correct the code, then retry the task",
    ]);
  });

  test("is retried although retryOn names only other errors", async () => {
    const run = simulate(
      async ({ step, sleep }, { attempt }) => {
        await step("pay", pay, attempt === 2 ? strict : z.any());
        await sleep("wait", "1h");
      },
      { retryOn: RangeError },
    );
    expect([await run.run(), run.passes]).toEqual(["", 3]);
  });

  test("rejects a call without a balancer", async () => {
    const ended = call(async (_, { checkpoint, saved }) => {
      await checkpoint("cursor", 1);
      await saved("cursor", strict).catch(() => undefined);
    }, "");
    await expect(ended).rejects.toMatchObject({ reason: "STEP_VALUE_INVALID" });
  });

  test("leaves the winner of a race and a handled failure to the old code", async () => {
    const fx = new Effects();
    let schema: z.ZodType = z.string();
    const run = simulate(async ({ step, sleep }, { attempt }) => {
      await step(
        "first",
        fx.of("first", () => new Error("declined")),
      ).catch(() => undefined);
      const slow = step("slow", () => pause(50).then(() => "slow"));
      const winner = String(await Promise.race([slow, step("fast", () => "fast", schema)]));
      await step(`pay/${winner}`, fx.of(winner));
      await slow;
      await step("last", () => 1);
      if (attempt === 1) schema = strict;
      await sleep("wait", "1h");
      return winner;
    });
    expect(await run.run()).toBe("failed: STEP_VALUE_INVALID");
    schema = z.string();
    expect([await run.run(), fx.done]).toEqual(["fast", ["first", "fast"]]);
  });
});
