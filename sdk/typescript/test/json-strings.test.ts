import { defineFunction, outboxRow, Schedules } from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import { expect, test } from "vitest";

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
