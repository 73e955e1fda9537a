// internal/program/outbox tests the rows with PostgreSQL and its drivers.

import { expect, test, vi } from "vitest";
import { z } from "zod";
import { defineJob, outboxChain, outboxMapJoin, outboxRow, outboxSignal } from "../src/index.js";
import { FakeClient } from "../src/testing.js";

test("encoding a row runs no schema, which may need what the transaction has yet to commit", () => {
  const load = vi.fn((id: unknown) => Number(id));
  const jobs = [defineJob("a", { input: z.number().transform(load) }), defineJob("b", { input: load })];
  for (const job of jobs) {
    outboxRow(job, 7);
    outboxChain([{ function: job, input: 7 }]);
    outboxMapJoin(job, [7], { function: job, input: 7 });
  }
  expect(load).not.toHaveBeenCalled();
});

test("waitForArrival ends with the task, its timeout, its signal or its client", async () => {
  const client = new FakeClient();
  const row = outboxRow("f", "");
  const [arrival, endless] = [client.waitForArrival(row.id), client.waitForArrival("other")];
  await expect(client.waitForArrival(row.id, { timeout: 30 })).rejects.toMatchObject({
    reason: "TASK_NOT_FOUND",
  });
  await expect(client.waitForArrival(row.id, { signal: AbortSignal.timeout(1) })).rejects.toMatchObject({
    name: "TimeoutError",
  });
  await client.relay([row]);
  expect((await arrival).function).toBe("f");
  client.close();
  await expect(endless).rejects.toMatchObject({ reason: "CLIENT_CLOSED" });
});

test("the fake runs relayed rows", async () => {
  const client = new FakeClient().task("f", (task) => `${task.text()}+${task.inputs.length}`);
  await client.relay([]);
  await client.relay(outboxChain([{ function: "f", input: "a" }, "f"], { id: "chain" }));
  await client.relay(outboxMapJoin("f", ["a", "b"], "f", { id: "join" }).map((row) => row.args));
  await client.relay([outboxRow("f", "", { id: "late", expiresAt: new Date("2020-01-01") })]);
  expect((await client.waitAll(["chain", "join"])).map((result) => result.text())).toEqual(["a+0+0", "+2"]);
  await expect(client.wait("late")).rejects.toMatchObject({ reason: "TASK_EXPIRED" });
  client.close();
});

test("the fake sends a relayed signal once", async () => {
  const client = new FakeClient();
  const row = outboxSignal("a", "message", "paid");
  await client.relay([outboxRow("f", "", { id: "a" }), row, row.args]);
  expect((await client.get("a")).unreadSignals).toBe(1);
  await expect(client.relay([outboxSignal("b", "message")])).rejects.toMatchObject({
    reason: "TASK_NOT_FOUND",
  });
  expect(() => outboxSignal("a", "message", new Uint8Array((3 << 20) + 1))).toThrow("3 MiB");
  client.close();
});
