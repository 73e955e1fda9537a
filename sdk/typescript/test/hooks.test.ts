// Hooks, defaults, snoozes and the types of errors.

import {
  defineFunction,
  Fail,
  Snooze,
  Worker,
  type OutgoingTask,
  type StandardSchema,
} from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import { expect, test, vi } from "vitest";
import { z } from "zod";
import { scripted } from "./scripted.js";
import { balancer, client, echo, logger } from "./setup.js";

test("hooks start before the worker is ready, and stop in reverse order", async () => {
  const seen: string[] = [];
  const hook = (name: string) => async () => (seen.push(name), () => seen.push(`/${name}`));
  const w = new Worker({ balancer: (await balancer()).grpc, logger }).task("echo", echo);
  void w.onProcessStart(hook("a")).onProcessStart(hook("b")).onStart(hook("w")).run();
  await w.ready;
  expect(seen).toEqual(["w", "a", "b"]);
  await w.stop();
  expect(seen).toEqual(["w", "a", "b", "/b", "/a", "/w"]);
});

test("a hook that throws ends run and ready, and the earlier hooks stop", async () => {
  const stop = vi.fn();
  const w = new Worker({ balancer: "127.0.0.1:2", logger }).task("echo", echo).onProcessStart(() => stop);
  await expect(w.onProcessStart(() => Promise.reject(new Error("no model"))).run()).rejects.toThrow(
    "no model",
  );
  await expect(w.ready).rejects.toThrow("no model");
  expect(stop).toHaveBeenCalledOnce();
});

test("a function's defaults apply where a call has no option", async () => {
  const fn = defineFunction<null, null>("f", { defaults: { priority: 1, maxAttempts: 7 } });
  const c = new FakeClient().task(fn, () => null);
  await c.submit(fn, null, { priority: undefined });
  await c.enqueueAll([{ function: fn, input: null, priority: 4 }]);
  expect(c.recorded.map((task) => `${task.priority} ${task.maxAttempts}`)).toEqual(["1 7", "4 7"]);
});

test("a snooze gives its task back with a time, and is no error", async () => {
  const onError = vi.fn();
  const { worker, assign, warnings } = await scripted({ onError });
  worker.task("f", () => Promise.reject(new Snooze("30s")), { backoff: { initial: 5 } });
  const failure = { reason: "CANCELLED", retry: true, retryAfterMs: 30_000n, stack: "", errorType: "" };
  for (let i = 0; i < 2; i++) expect(await assign("f").result()).toMatchObject({ failure });
  expect(warnings).toEqual([]);
  expect(onError).not.toHaveBeenCalled();
});

test("in the fake, a snooze waits and uses no attempt, and failures are grouped by type", async () => {
  class Outage extends Error {}
  const errors = [
    new Outage(),
    new TypeError(),
    new Fail("HANDLER_ERROR", "", { cause: new Outage() }),
    "text",
  ];
  const c = new FakeClient({ logger })
    .task("later", (task) => (task.attempt < 3 ? Promise.reject(new Snooze("1h")) : "done"))
    .task("fail", (task) => Promise.reject(errors[Number(task.text())]));
  await c.enqueue("later", "", { maxAttempts: 1 });
  for (const state of ["scheduled", "succeeded"]) {
    await c.advance("61m");
    expect(c.recorded[0]!.state).toBe(state);
  }
  await expect(c.submit("later", "")).rejects.toMatchObject({ reason: "SNOOZED" });
  for (const i of errors.keys()) await c.enqueue("fail", `${i}`);
  await c.idle();
  const { groups } = await c.failureReasons();
  expect(groups.map((group) => `${group.errorType} ${group.tasks}`).sort()).toEqual([
    "- 1",
    "Outage 2",
    "TypeError 1",
  ]);
  expect(await c.deleteTasks({ errorType: "TypeError" })).toMatchObject({ changed: 1 });
});

test.each(["sync", "async"])("a %s Standard Schema checks payloads and results", async (kind) => {
  const check = (value: unknown) =>
    typeof value === "number"
      ? { value: value + 1 }
      : { issues: [{ message: "no number", path: ["a", { key: 0 }] }] };
  const schema: StandardSchema<number> = {
    "~standard": { validate: kind === "sync" ? check : async (value) => check(value) },
  };
  const fn = defineFunction("f", { input: schema, output: schema });
  const c = new FakeClient().task(fn, (task) => task.json() * 10);
  for (const result of [await c.submit(fn, 1), await c.run(fn, 1)])
    expect(result.json() satisfies number).toBe(21);
  await expect(c.submit("f", '"x"')).rejects.toMatchObject({
    reason: "INVALID_PAYLOAD",
    message: "a.0: no number",
  });
});

test("Zod's schemas check payloads, results and inputs, also async ones", async () => {
  const output = z.object({ n: z.number().refine(async (n) => n > 0, "too small") });
  const part = defineFunction("part", { input: z.object({ n: z.number() }), output });
  const c = new FakeClient()
    .task(part, (task) => task.json())
    .task("async", async (task) => `${(await task.resultsAsync(part)).map(({ n }) => n.toFixed(1))}`)
    .task("sync", (task) => `${task.results(part)}`);
  const invalid = (text: string) => ({ reason: "INVALID_PAYLOAD", message: expect.stringContaining(text) });
  await expect(c.submit("part", '{"n":"1"}')).rejects.toMatchObject(invalid("n: Invalid input"));
  const [good, bad] = [await c.enqueue(part, { n: 1 }), await c.enqueue(part, { n: 0 })];
  expect((await c.run("async", "", { after: good })).text()).toBe("1.0");
  await expect(c.run("async", "", { after: [good, bad] })).rejects.toMatchObject(
    invalid(`${bad}: n: too small`),
  );
  await expect(c.run("sync", "", { after: good })).rejects.toMatchObject(invalid("use resultsAsync"));
  const result = await c.run(part, { n: 0 });
  expect(() => result.json()).toThrow("n: too small");
});

test("beforeSend changes the tasks of every call, and those of handlers", async () => {
  const { grpc } = await balancer();
  const tenant = (key: string) => (task: OutgoingTask) => void (task.key ||= key);
  await using w = new Worker({ balancer: grpc, logger, beforeSend: tenant("inner") });
  w.task("key", (task) => task.key).task("send", (_, { client }) => client.enqueue("key", ""));
  void w.run();
  const c = client(grpc, "grpc", { beforeSend: [tenant("acme"), tenant("later")] });
  const ids = [await c.enqueue("key", ""), await c.chain(["key"]), (await c.submit("send", "")).text()];
  const sent = [c.submit("key", ""), c.submit("key", new Blob([])), c.run("key", "", { key: "own" })];
  const results = [...(await Promise.all(sent)), ...(await c.waitAll(ids))];
  expect(results.map((result) => result.text())).toEqual(["acme", "acme", "own", "acme", "acme", "inner"]);
});
