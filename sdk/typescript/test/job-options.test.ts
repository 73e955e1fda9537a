import { defineJob, outboxRow, type EnqueueOptions, type JobOptions } from "@reparto/sdk/node";
import { describe, expect, test } from "vitest";

function stored(defined: JobOptions, called: EnqueueOptions): unknown {
  return JSON.parse(outboxRow(defineJob<number>("mail", defined), 1, { id: "a", ...called }).args[2]);
}

describe.each<[JobOptions, JobOptions]>([
  [{ maxAttempts: 2 }, { maxAttempts: 3 }],
  [{ attemptTimeout: "1m" }, { attemptTimeout: "2m" }],
  [{ backoff: { initial: "2h" } }, { backoff: { maximum: "5s" } }],
  [{ priority: 1 }, { priority: 5 }],
  [{ timeToLive: "1h" }, { timeToLive: "2h" }],
  [{ retention: "10d" }, { retention: "1h" }],
  [{ failedRetention: "1h" }, { failedRetention: "10d" }],
  [{ onFinish: { function: "a" } }, { onFinish: { function: "b" } }],
])("a job's option %j", (option, other) => {
  test("has the same effect in the definition as in a call", () => {
    expect(stored(option, {})).toEqual(stored({}, option));
    expect(stored(option, {})).not.toEqual(stored({}, {}));
  });

  test("has no effect if the call replaces it", () => {
    expect(stored(option, other)).toEqual(stored({}, other));
  });
});
