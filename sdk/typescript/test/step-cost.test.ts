// What a plain step costs, in counts. With AsyncLocalStorage, promises are most of it.

import { expect, onTestFinished, test, vi } from "vitest";
import type { Job } from "../src/worker/job.js";
import { Call } from "../src/worker/steps/call.js";
import { RunningSteps } from "../src/worker/steps/running-steps.js";
import { node } from "./setup.js";
import { simulate } from "./simulated-run.js";

test("a step makes few promises, and V8 keeps its fast paths for them", async () => {
  const worker = node("--trace-protector-invalidation", "test/counting-worker.mjs");
  expect(await worker.ended).toBe(0);
  expect(Number(/promises: (\d+)/.exec(worker.output())![1])).toBeLessThanOrEqual(16);
  expect(worker.output()).toContain("PromiseHook");
  expect(worker.output()).not.toMatch(/PromiseThen|PromiseSpecies|PromiseResolve/);
});

test("steps need no hashes, and share the timer for their reports", async () => {
  onTestFinished(() => void vi.restoreAllMocks());
  const idOf = vi.spyOn(Call.prototype, "idOf");
  const run = simulate(({ step, sleep }) => step("a", () => {}).then(() => sleep("nap", 100)));
  expect([await run.run(), run.passes, idOf.mock.calls.length]).toEqual(["", 2, 0]);

  const timers = vi.spyOn(globalThis, "setTimeout");
  const steps = new RunningSteps(() => {});
  for (const name of ["a", "b", "c"]) steps.set({} as Job, { name, tryNumber: 1, lastError: "", ms: 0 });
  expect(timers).toHaveBeenCalledTimes(1);
});
