// A change of many tasks takes no task that its caller did not mean.

import type { Client, Filter } from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import { describe, expect, onTestFinished, test } from "vitest";
import { balancer, client, logger } from "./setup.js";

async function ids(c: Client, filter: Filter): Promise<string[]> {
  const found = [];
  for await (const { id } of c.list(filter)) found.push(id);
  return found;
}

test.each(["key", "owner", "state", "metadata", "countedAt"])(
  "a change refuses an undefined %s",
  async (name) => {
    const c = new FakeClient({ logger });
    onTestFinished(() => c.close());
    await c.enqueue("f", "1", { id: "a", key: "acme" });
    const filter = { function: "f", [name]: undefined };
    for (const method of ["cancelTasks", "retryTasks", "deleteTasks"] as const)
      await expect(c[method](filter)).rejects.toThrow(`the condition ${name} is undefined`);
    await expect(c.rescheduleTasks(filter, { delay: 0 })).rejects.toThrow(
      `the condition ${name} is undefined`,
    );
    if (name === "key" || name === "owner") {
      await expect(ids(c, filter)).rejects.toThrow(`the condition ${name} is undefined`);
    } else {
      expect(await ids(c, filter)).toEqual(["a"]);
    }
    await expect(ids(c, { owner: "" })).rejects.toThrow('invalid owner ""');
    await expect(ids(c, { key: "" })).rejects.toThrow('invalid key ""');
    await expect(c.failureReasons({ key: "" })).rejects.toThrow('invalid key ""');
  },
);

test("an empty id is refused, since a repeat would run again", async () => {
  const c = new FakeClient({ logger });
  onTestFinished(() => c.close());
  await expect(c.enqueue("f", "1", { id: "" })).rejects.toThrow("the id is empty");
  await expect(c.submit("f", "1", { id: "" })).rejects.toThrow("the id is empty");
  await c.enqueue("f", "1", { id: undefined });
  expect(await ids(c, {})).toHaveLength(1);
});

describe.each(["grpc", "fake"] as const)("%s", (kind) => {
  async function open(): Promise<Client> {
    const c = kind === "fake" ? new FakeClient({ logger }) : client((await balancer())[kind], kind);
    onTestFinished(() => c.close());
    return c;
  }

  test("a confirmed cancel leaves a task that was retried after the count", async () => {
    const c = await open();
    for (const id of ["counted", "retried"]) await c.enqueue("f", "1", { id, delay: "1h" });
    await c.cancel("retried");
    const { matched, countedAt } = await c.cancelTasks({ function: "f" }, { dryRun: true });
    await c.retry("retried");
    await c.reschedule("counted", { delay: 0 });
    await c.enqueue("f", "1", { id: "new" });
    expect(await c.cancelTasks({ function: "f", countedAt })).toEqual({ matched, changed: 1, ordered: 0 });
    expect(await ids(c, { state: "cancelled" })).toEqual(["counted"]);
    await expect(c.cancelTasks({ countedAt })).rejects.toMatchObject({ reason: "FILTER" });
  });

  test.each(["retryTasks", "deleteTasks"] as const)(
    "%s leaves a task that has ended again",
    async (method) => {
      const c = await open();
      for (const id of ["counted", "again"]) await c.cancel(await c.enqueue("f", "1", { id }));
      const { countedAt } = await c[method]({ function: "f" }, { dryRun: true });
      await c.retry("again");
      await c.cancel("again");
      expect((await c[method]({ function: "f", countedAt })).changed).toBe(1);
      expect(await ids(c, { state: "cancelled" })).toEqual(["again"]);
    },
  );
});
