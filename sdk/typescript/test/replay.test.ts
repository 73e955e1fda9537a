// Random handlers keep each decision that they have acted on, repeat no finished effect, and end.
// For other seeds: REPARTO_TEST_SEEDS=1000-5999 npx vitest run test/replay.test.ts

import { expect, test } from "vitest";
import { judge, MODES } from "./random-handlers.js";
import { judgePayout } from "./random-payouts.js";

const [first = 1, last = first] = (process.env.REPARTO_TEST_SEEDS ?? "1-100").split("-").map(Number);

test.each(MODES)(
  "random handlers behave as if never interrupted: %s",
  async (mode) => {
    const faults: string[] = [];
    let judged = 0;
    for (let seed = first; seed <= last; seed++) {
      const verdict = await judge(seed, mode);
      if (verdict.fault) faults.push(`seed ${seed}: ${verdict.fault}`);
      judged += verdict.judged;
    }
    const summary = `${faults.length} of ${last - first + 1} wrong; ${judged} decisions judged`;
    if (process.env.REPARTO_TEST_SEEDS) console.log(`${mode}: ${summary}`);
    expect(faults.slice(0, 20), summary).toEqual([]);
    expect(judged).toBeGreaterThan(last - first);
  },
  120_000 + 1000 * (last - first),
);

test(
  "random fallback loops pay everyone once, across retries, crashes and deploys",
  async () => {
    const faults: string[] = [];
    for (let seed = first; seed <= last; seed++) {
      const fault = await judgePayout(seed);
      if (fault) faults.push(`seed ${seed}: ${fault}`);
    }
    expect(faults.slice(0, 20), `${faults.length} of ${last - first + 1} wrong`).toEqual([]);
  },
  120_000 + 1000 * (last - first),
);
