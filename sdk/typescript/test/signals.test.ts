// Signals, clean-ups and what a run shows, with a real balancer and with the fake.

import {
  defineFunction,
  Fail,
  json,
  Retry,
  sentryHooks,
  WaitTimeout,
  Worker,
  type RunContext,
  type RunHandler,
} from "@reparto/sdk/node";
import { call, FakeClient } from "@reparto/sdk/testing";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { all, balancer, client, echo, gate, logger, node } from "./setup.js";

describe.each(["balancer", "fake"])("with the %s", (kind) => {
  async function serve(main: RunHandler, undo: RunHandler = () => {}) {
    const b = kind === "balancer" ? await balancer() : undefined;
    const w = new Worker({ balancer: b?.grpc ?? "127.0.0.1:2", logger, drainTimeout: 1 })
      .task("main", main)
      .task("echo", echo)
      .task("undo", undo);
    if (b) w.run().catch(() => {});
    onTestFinished(() => w.stop());
    return b ? client(b.http, "http") : new FakeClient({ checkReplay: true }).serve(w);
  }

  test("signals come once and in order, early or late, and one of the wrong type can be skipped", async () => {
    const c = await serve(async (_, { receive, closeInbox }) => {
      const got = [];
      for (let i = 0; i < 3; i++) {
        try {
          got.push((await receive(`n/${i}`, "number", { schema: z.number() })).json().toFixed());
        } catch (error) {
          if (!(error instanceof Fail)) throw error;
          got.push(`${error.reason}: ${error.message}`);
        }
      }
      return json([
        ...got,
        ...(await closeInbox("end")).map((each) => `${each.name} ${each.id} ${each.text()}`),
      ]);
    });
    const id = await c.enqueue("main", "", { delay: "1h" });
    expect(await c.send(id, "number", "1", { id: "a" })).toEqual({ id: "a", existed: false });
    expect(await c.send(id, "number", "1", { id: "a" })).toEqual({ id: "a", existed: true });
    await expect(c.send(id, "number", "2", { id: "a" })).rejects.toMatchObject({
      reason: "SIGNAL_ID_CONFLICT",
    });
    await c.send(id, "other", "hello", { id: "b" });
    await c.send(id, "number", json("two"), { id: "c" });
    await c.runNow(id);
    await expect.poll(() => c.get(id)).toMatchObject({ awaitedSignals: ["number"], unreadSignals: 1 });
    await c.send(id, "number", "3");
    const invalid = expect.stringMatching(/^STEP_VALUE_INVALID: the signal "number" \(c\) .*expected number/);
    expect((await c.wait(id)).json()).toEqual(["1", invalid, "3", "other b hello"]);
    const { signals, steps } = await c.get(id, { steps: true, payload: true });
    expect(signals!.map(({ takenBy, value }) => `${takenBy} ${value!.text()}`)).toEqual([
      "n/0 1",
      "end hello",
      'n/1 "two"',
      "n/2 3",
    ]);
    expect(steps!.map((step) => step.kind)).toEqual(["receive", "receive", "receive", "close-inbox"]);
    await expect(c.send(id, "number", "4")).rejects.toMatchObject({ reason: "TASK_FINISHED" });
    await expect(c.send("unknown", "number", "4")).rejects.toMatchObject({ reason: "TASK_NOT_FOUND" });
  });

  test("a receive that has timed out takes no later signal, and a closed inbox refuses the sender", async () => {
    const c = await serve(async (task, { receive, closeInbox, step, client }) => {
      const send = () =>
        client.send(task.id, "m", "late").then(
          () => "sent",
          ({ reason }: Fail) => reason,
        );
      const first = await receive("a", "m", { timeout: 1 }).catch(
        (error: unknown) => error instanceof WaitTimeout || Promise.reject(error),
      );
      await step("send", send);
      if ((await step("attempt", () => task.attempt)) === task.attempt)
        throw new Retry("again", { after: 1 });
      return `${first} ${(await closeInbox("end")).length} ${await step("send again", send)}`;
    });
    expect((await c.run("main", "")).text()).toBe("true 1 INBOX_CLOSED");
  });

  test("a clean-up runs after a failure, and a retry from a name forgets only the later decisions", async () => {
    const done: string[] = [];
    const effect = (name: string) => () => {
      const isFirst = !done.includes(name);
      done.push(name);
      if (isFirst && ["coupon", "charge"].includes(name)) throw new Error(`${name} is down`);
    };
    const order = async (_: unknown, { step, onAbort }: RunContext) => {
      await step("coupon", effect("coupon")).catch(() => step("full price", effect("full price")));
      await onAbort("release", "undo", "seat");
      await step("reserve", effect("reserve"));
      await step("charge", effect("charge")).catch(async (error: unknown) => {
        await step("apologize", effect("apologize"));
        throw new TypeError(`a bug beside ${typeof error}`);
      });
    };
    const c = await serve(order, (task) => void done.push(`undo ${task.text()} ${task.inputs[0]!.state}`));
    const id = await c.enqueue("main", "");
    await expect(c.wait(id)).rejects.toMatchObject({ reason: "HANDLER_ERROR" });
    const cleanUps = async () =>
      (await all(c.list({ function: "undo" }))).map((task) => task.failure?.reason ?? task.state).sort();
    await expect.poll(cleanUps).toEqual(["succeeded"]);
    await expect(c.retry(id)).rejects.toMatchObject({ reason: "CLEAN_UP_BEGUN" });
    await expect(c.retry(id, { fromName: "nothing" })).rejects.toMatchObject({ reason: "STEP_NOT_FOUND" });
    await c.retry(id, { fromName: "reserve" });
    await c.wait(id);
    expect(done.join()).toBe("coupon,full price,reserve,charge,apologize,undo seat failed,reserve,charge");
    await expect.poll(cleanUps).toEqual(["PARENT_SUCCEEDED", "succeeded"]);
  });

  test("the running step and the failed one are named", async () => {
    const { handler, release } = gate();
    const c = await serve((task, context) =>
      context.step(
        "charge",
        async ({ attempt }) => {
          if (attempt > 1) await handler(task, context);
          throw new Error(`try ${attempt}`);
        },
        { attempts: 2, backoff: 1 },
      ),
    );
    const id = await c.enqueue("main", "");
    const runningStep = { name: "charge", attempt: 2, lastError: "try 1" };
    await expect.poll(() => c.get(id)).toMatchObject({ runningStep });
    expect(await c.explain(id)).toMatchObject({ runningStep });
    release();
    await expect(c.wait(id)).rejects.toMatchObject({ step: "charge", message: "try 2" });
    expect(await c.get(id)).toMatchObject({ failure: { step: "charge" }, runningStep: undefined });
  });

  test("a reader learns which step runs again, also beside another", async () => {
    const c = await serve(async (_, { step, emit }) => {
      const reply =
        (name: string) =>
        async ({ attempt }: { attempt: number }) => {
          await emit(Buffer.from("é").subarray(0, 1));
          await new Promise(setImmediate);
          if (attempt === 1 && name !== "c") throw new Error("cut off");
          await emit(Buffer.from(`é${name}`).subarray(1));
        };
      const run = (name: string) => step(name, reply(name), { attempts: 2, backoff: 1 });
      await run("a");
      await Promise.all([run("b"), run("c")]);
    });
    const items = await all(c.output(await c.enqueue("main", "")));
    const restarts = items
      .filter((item) => item.restartedStep)
      .map((item) => `${item.restartedStep} ${item.restarted}`);
    expect(restarts).toEqual(["a true", "b false"]);
    const textOf = (step: string) => items.map((item) => (item.step === step ? item.text() : "")).join("");
    expect(["a", "b", "c"].map(textOf)).toEqual(["éa", "éb", "éc"]);
  });

  test("a result can be left out, and a typed question asks for JSON", async () => {
    const c = await serve(async (_, { call, start, client, step }) => {
      const typed = await start("typed", defineFunction<string, boolean>("approve"), "", { manual: true });
      const plain = await start("plain", "approve", "", { manual: true });
      const formats = await step("look", () =>
        Promise.all(
          [typed, plain].map(async ({ id }) => (await client.get(id)).metadata["answer-format"] ?? ""),
        ),
      );
      return json([...formats, (await call("a", "echo", "text", { omitResult: true })).size]);
    });
    expect((await c.run("main", "")).json()).toEqual(["json", "", 0]);
  });
});

test("the fake's clock ends timeouts and pauses, and a long sleep outlasts the default time to live", async () => {
  const mail = vi.fn().mockRejectedValueOnce(new Error("down"));
  const c = new FakeClient({ checkReplay: true }).task("trial", async (_, { sleep, step, receive }) => {
    await sleep("trial", "30d");
    await step("mail", mail, { attempts: 2, backoff: "1h" });
    await receive("paid", "payment", { timeout: "10d" });
  });
  const id = await c.enqueue("trial", "");
  await c.advance("40d");
  expect([mail.mock.calls.length, (await c.get(id)).awaitedSignals]).toEqual([2, ["payment"]]);
  await c.advance("61m");
  expect((await c.get(id)).failure).toMatchObject({ reason: "WAIT_TIMEOUT", step: "paid" });
});

test("in the fake, a result that does not fit fails only the wait for it", async () => {
  const c = new FakeClient({ maxPayload: 40 << 20 })
    .task("large", () => new Uint8Array(40 << 20))
    .task("main", async (_, { call }) => {
      await call("a", "large", "");
      return call("b", "large", "").then(String, (error: Fail) =>
        error instanceof Fail ? error.message : "",
      );
    });
  expect((await c.run("main", "")).text()).toMatch(/^RESULT_TOO_LARGE/);
});

test("checkReplay finds a receive whose name changes", async () => {
  let passes = 0;
  const c = new FakeClient({ checkReplay: true }).task("main", async (_, { receive }) => {
    await receive(`turn/${passes++}`, "m");
  });
  const id = await c.enqueue("main", "", { delay: "1s" });
  await c.send(id, "m");
  await expect(c.advance("1s")).rejects.toThrow('at receive("turn/0")');
});

test("call gives a handler its signals, and then times out", async () => {
  const handler: RunHandler = async (_, { receive }) => {
    const first = await receive("a", "m", { timeout: "1h" });
    return `${first.text()} ${await receive("b", "m", { timeout: "1h" }).catch((error: Fail) => error.reason)}`;
  };
  expect(await call(handler, "", { signals: { m: ["one"] } })).toBe("one WAIT_TIMEOUT");
});

test("Sentry's event has the failed step as a tag", async () => {
  const tags = {};
  const events: object[] = [];
  const scope = {
    clearBreadcrumbs() {},
    setTransactionName() {},
    setTags: (more: object) => Object.assign(tags, more),
  };
  const { onError, middleware } = sentryHooks({
    withIsolationScope: (run) => run(scope),
    captureException: () => events.push({ ...tags }),
  });
  const w = new Worker({ balancer: "127.0.0.1:2", logger, onError })
    .use(middleware)
    .task("main", (_, { step }) => step("charge", () => Promise.reject<string>(new Error("down"))));
  await expect(new FakeClient().serve(w).run("main", "")).rejects.toThrow("down");
  expect(events).toMatchObject([{ "reparto.function": "main", "reparto.step": "charge" }]);
});

test("in a child process, a run gets its signals, and its steps are named", async () => {
  const b = await balancer();
  node("test/blocking-worker.mjs", json({ balancer: b.grpc, slots: 1 }));
  const c = client(b.grpc);
  const id = await c.enqueue("signalled", "");
  await c.send(id, "m", "hello");
  await expect.poll(() => c.get(id)).toMatchObject({ runningStep: { name: "reply", attempt: 1 } });
  const items = await all(c.output(id, { follow: false }));
  expect(items.map((item) => `${item.step} ${item.text()}`)).toEqual(["reply hello"]);
});

test.each(["reply", "r".repeat(128)])("the fake begins a forgotten name's timeout anew: %#", async (name) => {
  const c = new FakeClient().task("main", async (_, { receive }) => {
    const early = await receive("early", "never", { timeout: "1h" }).catch((error: unknown) => {
      if (!(error instanceof WaitTimeout)) throw error;
      return "kept";
    });
    const reply = await receive(name, "reply", { timeout: "1h" });
    throw new Fail("REFUSED", `${early as string} ${reply.text()}`);
  });
  const id = await c.enqueue("main", "");
  const failure = async () => (await c.get(id)).failure;
  await c.advance("2h");
  expect(await failure()).toMatchObject({ reason: "WAIT_TIMEOUT" });

  await c.retry(id, { fromName: name });
  await c.advance("59m");
  await c.send(id, "reply", "in time");
  await c.idle();
  expect(await failure()).toMatchObject({ reason: "REFUSED", message: "kept in time" });
});
