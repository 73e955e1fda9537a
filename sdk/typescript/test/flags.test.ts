// Options from the environment are text.

import { createClient as createHttpClient } from "@reparto/sdk";
import { createClient, Schedules, Worker } from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import { expect, onTestFinished, test, vi } from "vitest";
import { logger } from "./setup.js";

const text = (value: string) => value as unknown as boolean;

// None of these connects before its first call.
test.each(["false", "False", "0", "no", "off", " false\n"])("insecure: %j allows no plain token", (value) => {
  const options = { token: "secret", insecure: text(value) };
  const balancer = "balancer.invalid:9090";
  expect(() => createClient({ balancer, ...options })).toThrow("unencrypted");
  expect(() => new Worker({ balancer, ...options })).toThrow("unencrypted");
  expect(() => createHttpClient({ baseUrl: `http://${balancer}`, ...options })).toThrow("unencrypted");
  createClient({ balancer, ...options, insecure: text("true") }).close();
});

test('"false" is off in the options of calls', async () => {
  const off = text("false");
  const client = new FakeClient({ logger });
  onTestFinished(() => client.close());
  const id = await client.enqueue("f", "x", { manual: off });
  await client.enqueue("g", "", { id: "next", after: { ids: [id], always: off, pipe: off } });
  expect(await client.get(id, { payload: off })).not.toHaveProperty("payload");
  expect((await client.get(id)).state).toBe("queued");
  expect(await client.cancelTasks({ function: "f" }, { dryRun: off })).toMatchObject({ changed: 1 });
  expect((await client.get("next")).state).toBe("cancelled");
  const schedule = { id: "s", every: "1h", task: { function: "f" }, paused: off } as const;
  expect((await new Schedules(client).put(schedule)).paused).toBe(false);
});

test("other text stays true, with a warning", () => {
  const warn = vi.spyOn(console, "warn").mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  createClient({ balancer: "balancer.invalid:9090", token: "secret", insecure: text("sure") }).close();
  expect(String(warn.mock.calls)).toContain('insecure is "sure"');
});
