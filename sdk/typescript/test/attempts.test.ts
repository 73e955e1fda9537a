// What counts as a failed attempt, and what the last one logs.

import { Retry, Snooze, Worker } from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import { expect, test } from "vitest";
import { scripted } from "./scripted.js";
import { balancer, client, echo, logger } from "./setup.js";

test("a backoff counts failures, and its default maximum yields to a multiplier", async () => {
  const { worker, assign } = await scripted();
  worker.task("f", () => Promise.reject(new Retry("busy")), { backoff: { initial: "1m", multiplier: 3 } });
  const result = await assign("f", { attempt: 14, countedAttempt: 2 }).result();
  expect(result).toMatchObject({ failure: { retryAfterMs: 180_000n } });
});

test("used up attempts are logged once, also after a timeout or progress", async () => {
  const lines: string[] = [];
  const b = await balancer();
  const worker = new Worker({ balancer: b.grpc, logger: { ...logger, warn: (line) => lines.push(line) } });
  worker.task("mail", async (task, { step }) => {
    if (task.attempt > 1) await step("render", () => 1);
    throw new Retry("mailbox full");
  });
  worker.task(
    "slow",
    (_, { signal }) => new Promise((_, reject) => signal.addEventListener("abort", reject)),
  );
  void worker.run();
  const c = client(b.grpc);
  await expect(c.run("mail", "", { maxAttempts: 2 })).rejects.toThrow("mailbox full");
  await expect(c.run("slow", "", { maxAttempts: 1, attemptTimeout: "1s" })).rejects.toMatchObject({
    reason: "ATTEMPT_TIMEOUT",
  });
  await worker.stop();
  expect(lines.filter((line) => !line.startsWith("the worker is stopping"))).toEqual([
    expect.stringMatching(/attempt 3, and has no attempts left: .*mailbox full/),
    expect.stringMatching(/^slow .*attempt 1/),
  ]);
});

test("in the fake, a long snooze extends the default time to live", async () => {
  const fake = new FakeClient().task("f", (task) =>
    task.attempt > 1 ? "ok" : Promise.reject(new Snooze("30d")),
  );
  const id = await fake.enqueue("f", "");
  await fake.advance("721h");
  expect((await fake.wait(id)).text()).toBe("ok");
});

test("the refusal of a name shows one that works", () => {
  expect(() => new Worker({}).task("mail:send", echo)).toThrow('as in "mail.send"');
});
