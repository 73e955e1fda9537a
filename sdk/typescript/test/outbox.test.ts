// cmd/outbox tests the rows with PostgreSQL and its drivers.

import { expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { defineJob, outboxChain, outboxMapJoin, outboxRow, outboxSignal } from "../src/index.js";
import { FakeClient } from "../src/testing.js";

test("a value that the job's schema rejects gets its row, and one warning", async () => {
  const warn = vi.spyOn(console, "warn").mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  const Mail = z.object({ to: z.email() });
  const job = (name: string) => defineJob(name, { input: Mail, output: true });
  const [good, bad] = [{ to: "ada@example.com" }, { to: "secret" }];

  outboxRow(job("good"), good);
  for (let i = 0; i < 2; i++) expect(outboxRow(job("row"), bad, { id: "a" }).args[0]).toBe("row");
  outboxChain([{ function: job("head"), input: bad }, job("piped")]);
  outboxMapJoin(job("each"), [good, bad], job("join"));
  outboxRow(defineJob("parser", { input: (value) => Mail.parse(value) }), bad);
  outboxRow(defineJob("date", { input: z.date() }), new Date()); // it arrives as a string
  outboxRow(defineJob("async", { input: Mail.refine(() => Promise.resolve(false)) }), good);

  const named = () => warn.mock.calls.map((words) => /of "(\w+)"/.exec(words.join())![1]);
  await expect.poll(named).toEqual(["row", "head", "each", "parser", "date", "async"]);
  expect(warn.mock.calls[0]!.join()).toMatch(/task a .*INVALID_PAYLOAD: the schema rejects the field "to"/);
});

test("a fake waits 2 s for a row that the test does not relay", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const onError = vi.fn();
  new FakeClient().waitForArrival("a").catch(onError);
  await vi.advanceTimersByTimeAsync(1900);
  expect(onError).not.toHaveBeenCalled();
  await vi.advanceTimersByTimeAsync(200);
  expect(onError).toHaveBeenCalledWith(expect.objectContaining({ reason: "TASK_NOT_FOUND" }));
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
