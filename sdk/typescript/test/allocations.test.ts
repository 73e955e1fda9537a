// Keeps new features from taxing the jobs and runs that don't use them (ADR 35).

import { expect, test } from "vitest";
import { balancer, node } from "./setup.js";

/** Measured on Node 26. If you raise one, say why in the commit. */
const RECORDED_KB = { job: 64, run: 261 };
const SPARE = 0.08;

test("a job and a run allocate no more than is recorded", async () => {
  // The optimizing compiler removes allocations, at a time that depends on the machine's load.
  const { ended, output } = node(
    "--max-optimized-bytecode-size=0",
    "test/allocating-worker.mjs",
    (await balancer()).grpc,
  );
  expect(await ended, output()).toBe(0);
  for (const [name, recorded] of Object.entries(RECORDED_KB)) {
    const allocated = Number(new RegExp(`${name}: (\\d+) kB`).exec(output())![1]);
    expect(allocated, name).toBeLessThanOrEqual(recorded * (1 + SPARE));
  }
});
