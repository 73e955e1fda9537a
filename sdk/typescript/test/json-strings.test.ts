import { defineFunction, json, outboxRow, Schedules, Worker } from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import { expect, test } from "vitest";
import { balancer, client, logger } from "./setup.js";

// The tests of the other SDKs expect the same mark for "Ada".
const ADA = { "reparto-json-string": "3100888287" };
const greet = defineFunction<string, unknown>("greet");

test("a definition marks a text, and a repeat without the mark joins", async () => {
  const c = new FakeClient({ beforeSend: (task) => void (task.metadata = {}) });
  await c.enqueue(greet, "Ada", { id: "t" });
  await c.enqueue("greet", '"Ada"', { id: "t" });
  expect((await c.get("t")).metadata).toEqual(ADA);
  expect((await c.get(await c.enqueue("greet", '"Ada"'))).metadata).toEqual({});
  expect(JSON.parse(outboxRow(greet, "Ada").args[2]).metadata).toEqual(ADA);
  const schedule = { id: "s", every: "300d", task: { function: greet, input: "Ada" } } as const;
  expect((await new Schedules(c).put(schedule)).task.metadata).toEqual(ADA);
});

test("a next life has its own mark, which its handler does not see", async () => {
  const c = new FakeClient().task(greet, (task, { beginAgain }) =>
    task.json() === "Bob" ? beginAgain("Ada") : task.metadata,
  );
  expect((await c.run(greet, "Bob", { id: "t" })).json()).toEqual({});
  expect((await c.get("t")).metadata).toEqual(ADA);
});

test.each(["grpc", "fake"])("a definition marks its text as a result, for a callback (%s)", async (port) => {
  const url = port === "grpc" ? (await balancer()).grpc : undefined;
  await using worker = new Worker({ balancer: url, logger })
    .task(greet, () => "Ada")
    .task("raw", () => '"Ada"')
    .task("notify", (task) => json(Object.keys(task.metadata).sort()));
  const c = url ? client(url) : new FakeClient().serve(worker);
  void worker.run();
  async function callbackOf(name: string) {
    await c.run(name, "1", { id: name, onFinish: { function: "notify" } });
    return await c.get((await c.get(name)).callbackId!);
  }
  const marked = await callbackOf("greet");
  expect(marked.metadata).toMatchObject(ADA);
  expect((await c.wait(marked.id)).json()).toEqual([
    "finished-function",
    "finished-state",
    "finished-task-id",
  ]);
  expect((await callbackOf("raw")).metadata).not.toHaveProperty("reparto-json-string");
});

test.each(["grpc", "http", "fake"] as const)(
  "a definition marks its text as an answer (%s)",
  async (port) => {
    const c = port === "fake" ? new FakeClient() : client((await balancer())[port], port);
    async function callbackOf(id: string, answer: () => Promise<unknown>) {
      await c.enqueue("question", "", { id, manual: true, onFinish: { function: "notify" } });
      await answer();
      return await c.get((await c.get(id)).callbackId!);
    }
    const typed = await callbackOf("typed", () => c.answer("typed", "Ada", { function: greet }));
    expect(typed.metadata).toMatchObject(ADA);
    const raw = await callbackOf("raw", () => c.answer("raw", '"Ada"'));
    expect(raw.metadata).not.toHaveProperty("reparto-json-string");
  },
);
