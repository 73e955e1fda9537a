// What came first wins, however late a worker looks, and a run can begin again.

import { defineFunction, json, Retry, Snooze, WaitTimeout, Worker } from "@reparto/sdk/node";
import type { Client, TaskContext, TaskHandler } from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import { describe, expect, onTestFinished, test } from "vitest";
import { z } from "zod";
import { all, balancer, client, logger } from "./setup.js";

const counter = defineFunction("counter", { input: z.number() });

function unlessTimeout(error: unknown): string {
  if (error instanceof WaitTimeout) return "timeout";
  throw error;
}

/** Resolves once the task "t" waits without a slot. */
async function suspended(c: Client): Promise<void> {
  await expect.poll(() => c.get("t")).toMatchObject({ state: "scheduled", attempt: 1 });
}

async function childOf(c: Client, name: string): Promise<string> {
  const children = await all(c.list({ parentId: "t" }));
  return children.find(({ parent }) => parent!.childName === name)!.id;
}

describe.each(["balancer", "fake"])("with the %s", (kind) => {
  /** Starts the task "t", with signals such as "name=value" in its inbox. Each is also its own ID. */
  async function start(main: TaskHandler, signals: string[] = [], payload = ""): Promise<Client> {
    const b = kind === "balancer" ? await balancer() : undefined;
    const w = new Worker({ balancer: b?.grpc ?? "127.0.0.1:2", logger, drainTimeout: 1 })
      .task("main", main)
      .task(counter, (task, { beginAgain }) => beginAgain(task.json() < 2 ? task.json() + 1 : "three"));
    if (b) w.run().catch(() => {});
    onTestFinished(() => w.stop());
    const c = b ? client(b.http, "http") : new FakeClient({ checkReplay: true }).serve(w);
    await c.enqueue("main", payload, { id: "t", delay: "1h" });
    for (const id of signals) await c.send("t", id.split("=")[0]!, id.split("=")[1] ?? "", { id });
    await c.reschedule("t", { delay: -5 });
    return c;
  }

  const BURST = ["remove=1", "add=2", "other=0", "add=3", "remove=4"];

  test.each([
    ["a list", ({ receive }: TaskContext, i: number) => receive(`n/${i}`, ["add", "remove"])],
    [
      "a race",
      ({ receive }: TaskContext, i: number) =>
        Promise.race([receive(`add/${i}`, "add"), receive(`remove/${i}`, "remove")]),
    ],
  ])("%s takes a burst in its order, and leaves other signals", async (_, next) => {
    const c = await start(async (_, context) => {
      const got = [];
      for (let i = 0; i < 4; i++) got.push(await next(context, i));
      got.push(...(await context.closeInbox("rest")));
      return got.map((signal) => `${signal.name}=${signal.text()}`).join();
    }, BURST);
    expect((await c.wait("t")).text()).toBe("remove=1,add=2,add=3,remove=4,other=0");
  });

  test("any name of a list wakes the task, and an empty list is refused", async () => {
    const c = await start(async (_, { receive }) => {
      const { name } = await receive("a", ["approve", "reject"]);
      await receive(name, []);
    });
    await suspended(c);
    await c.send("t", "reject");
    await expect(c.wait("t")).rejects.toMatchObject({ reason: "INVALID_STEP", step: "reject" });
  });

  test("waits that have ended unobserved return in the order of their ends", async () => {
    const c = await start(async (_, { start, receive, waitAny }) => {
      const [a, b] = [
        await start("a", "ask", "", { manual: true }),
        await start("b", "ask", "", { manual: true }),
      ];
      await receive("go", "go");
      const order = [(await waitAny("first", [a, b])).name];
      await Promise.all([
        a.result().then(() => order.push("a")),
        receive("m", "m").then(() => order.push("m")),
        b.result().catch(() => order.push("b")),
      ]);
      return order.join();
    });
    await suspended(c);
    await c.answer(await childOf(c, "b"), "no", { fail: "REJECTED" });
    await c.send("t", "m");
    await c.answer(await childOf(c, "a"), "yes");
    await c.send("t", "go");
    expect((await c.wait("t")).text()).toBe("b,b,m,a");
  });

  test("the next life has the unread signals, the recent IDs and new keys, and no children", async () => {
    const keys = new Set<string>();
    const main: TaskHandler = async (task, { onAbort, start, receive, step, stepKey, emit, beginAgain }) => {
      await onAbort("undo", "undo", "");
      await start("ask", "ask", "", { manual: true });
      const signal = await receive("next", ["add", "end"]);
      await step("reply", () => emit(`${keys.add(stepKey()).size}`));
      if (signal.name === "add") await beginAgain(task.text() + signal.text()).catch(() => {});
      return task.text();
    };
    const c = await start(main, ["add=b", "add=c"], "a");
    await expect.poll(() => c.get("t")).toMatchObject({ begunAgain: 2, state: "scheduled" });
    expect((await c.get("t", { payload: true })).payload!.text()).toBe("abc");
    const reasons = async () =>
      (await all(c.list({ state: "cancelled" }))).map((each) => each.failure!.reason);
    await expect
      .poll(async () => (await reasons()).sort().join())
      .toBe("PARENT_FINISHED,PARENT_FINISHED,PARENT_SUCCEEDED,PARENT_SUCCEEDED");
    expect(await c.send("t", "add", "b", { id: "add=b" })).toMatchObject({ existed: true });
    await c.enqueue("main", "a", { id: "t" });
    await c.send("t", "end");
    expect((await c.wait("t")).text()).toBe("abc");
    const items = await all(c.output("t"));
    expect(items.map((item) => (item.restartedStep ? "restart" : item.text()))).toEqual(["1", "2", "3"]);
  });

  test("a task does not begin again inside a step, or with an input that its schema refuses", async () => {
    const c = await start((_, { step, beginAgain }) => step("a", () => beginAgain()));
    await expect(c.wait("t")).rejects.toMatchObject({ reason: "INVALID_STEP" });
    await expect(c.run(counter, 0, { id: "c" })).rejects.toMatchObject({ reason: "STEP_VALUE_INVALID" });
    expect(await c.get("c")).toMatchObject({ begunAgain: 2 });
  });

  test("a retry can drop a malformed signal", async () => {
    const main: TaskHandler = async (_, { receive }) => json((await receive("n", "n")).json());
    const c = await start(main, ["n=one", "n=2"]);
    await expect(c.wait("t")).rejects.toMatchObject({ reason: "STEP_VALUE_INVALID" });
    await c.retry("t", { fromName: "n", dropSignal: true });
    expect((await c.wait("t")).text()).toBe("2");
  });

  test("a time that has passed means now", async () => {
    const c = await start(async (task, { sleep, receive, start }) => {
      if (task.attempt === 1) throw new Retry("again", { after: -1 });
      if (task.attempt === 2) throw new Snooze(-1);
      await sleep("nap", -1);
      await start("child", "ask", "", { delay: -1 });
      return receive("a", "m", { timeout: -1 }).then(String, unlessTimeout);
    });
    expect((await c.wait("t")).text()).toBe("timeout");
  });
});

test("in the fake, a move extends a default time to live, and each life has its own", async () => {
  const c = new FakeClient().task("main", async (task, { sleep, beginAgain }) => {
    await sleep("nap", "200d");
    return task.size < 2 ? beginAgain(`${task.text()}.`) : "done";
  });
  const id = await c.enqueue("main", "", { delay: "1h" });
  await c.reschedule(id, { delay: "30d" });
  await c.advance("630d 1h");
  expect((await c.get(id)).state).toBe("succeeded");
});
