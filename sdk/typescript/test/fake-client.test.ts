// What only the fake client has. clients.test.ts has what it shares with the real ones.

import { Retry, Worker, type WorkerHandler } from "@reparto/sdk/node";
import { call, FakeClient } from "@reparto/sdk/testing";
import { expect, onTestFinished, test, vi } from "vitest";
import { all, echo, gate, logger, node } from "./setup.js";

test("it records what a handler enqueues, and runs that once it has a handler", async () => {
  const client = new FakeClient();
  const signUp: WorkerHandler = async (task, { client }) => {
    await client.enqueue("bulk", "", { priority: 5 });
    return client.enqueue("welcome", task.text(), { key: "acme", metadata: { a: "b" } });
  };
  const id = await call(signUp, "ada", { client });
  await client.idle();
  const welcome = { id, function: "welcome", key: "acme", metadata: { a: "b" }, state: "queued", delay: 0 };
  expect(client.recorded).toMatchObject([{ function: "bulk" }, welcome]);
  expect(client.recorded[1]!.text()).toBe("ada");

  const ran: string[] = [];
  for (const name of ["bulk", "welcome"]) client.task(name, async (task) => void ran.push(task.function));
  await client.idle();
  expect([ran, client.recorded[1]!.state]).toEqual([["welcome", "bulk"], "succeeded"]);
  await client.submit("bulk", "");
  expect(client.recorded.map((task) => task.submitted)).toEqual([false, false, true]);
  expect(await all(client.list())).toHaveLength(2);
});

test("advance passes delays, times to live and retention in their order", async () => {
  const client = new FakeClient()
    .task("echo", echo)
    .task("remind", (_, { client }) => client.enqueue("echo", "", { delay: "1h", timeToLive: "1m" }));
  await client.enqueue("remind", "", { delay: "1h", retention: "3h" });
  await client.enqueue("none", "", { timeToLive: "90m" });
  const states = () => client.recorded.map((task) => task.state);
  await client.advance("59m");
  expect(states()).toEqual(["scheduled", "queued"]);
  await client.advance("2h");
  expect(states()).toEqual(["succeeded", "expired", "succeeded"]);
  await client.advance("2h");
  expect((await all(client.list())).map((task) => task.function)).toEqual(["echo", "none"]);
});

test("with fake timers, a worker's middleware, hook and console apply, and a retry does not wait", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const onError = vi.fn();
  const worker = new Worker({ logger, onError, captureConsole: true })
    .use(async (_, __, next) => `<${await next()}>`)
    .task("f", (task) => {
      if (task.attempt === 1) throw new Retry("busy", { after: "1h" });
      console.debug("working");
      return "x";
    });
  const client = new FakeClient().serve(worker);
  expect((await client.run("f", "", { id: "a" })).text()).toBe("<x>");
  expect((await all(client.output("a"))).map((item) => item.text())).toEqual(["working"]);
  expect(onError).toHaveBeenCalledOnce();
});

test("a wait without a handler is logged, and close ends it and the handlers", async () => {
  const warn = vi.fn();
  const g = gate();
  const client = new FakeClient({ logger: { ...logger, warn } }).task("gate", g.handler);
  const waits = Promise.allSettled(["gate", "typo"].map((name) => client.run(name, "", { wait: 1 })));
  await expect
    .poll(() => warn.mock.calls)
    .toEqual([[expect.stringContaining('"typo", which has no handler')]]);
  client.close();
  expect(await waits).toMatchObject(Array(2).fill({ reason: { reason: "CLIENT_CLOSED" } }));
  expect(g.signals[0]!.aborted).toBe(true);
  g.release();
});

test("a failure travels down a chain of 10,000 tasks", async () => {
  const client = new FakeClient();
  const id = await client.chain(Array(10_000).fill("f"), { id: "c" });
  await client.cancel("c.1");
  expect(await client.get(id)).toMatchObject({ state: "cancelled", causeId: "c.1" });
  client.close();
});

test("a script that does not close it ends by itself", async () => {
  const script = `const client = new (await import("@reparto/sdk/testing")).FakeClient().task("f", () => "ran");
    await client.enqueue("f", "", { delay: "1h" });
    const id = await client.enqueue("f", "", { delay: 1100 });
    for await (const item of client.output(id));
    console.log((await client.wait(id)).text());`;
  const { ended, output } = node("--input-type=module", "--eval", script);
  expect([await ended, output()]).toEqual([0, "ran\n"]);
});
