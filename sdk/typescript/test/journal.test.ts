// The stored form of the journal, and its limits.

import { expect, test } from "vitest";
import { Retry } from "../src/worker/fail.js";
import type { RunContext } from "../src/worker/steps/api.js";
import { Effects, simulate } from "./simulated-run.js";
import { pause } from "./virtual-time.js";

const textOf = (journal: Uint8Array[]) => journal.map((record) => Buffer.from(record).toString());

const decide =
  (fx: Effects) =>
  async ({ step, sleep }: RunContext) => {
    const slow = step("slow", () => pause(50).then(() => "slow"));
    const winner = await Promise.race([slow, step("fast", () => "fast")]);
    const error = () => Object.assign(new TypeError("no"), { code: 7 });
    const caught = await step("charge", fx.of("charge", error)).catch(
      (e: Error) => `${e} ${Object.values(e)}`,
    );
    await step("release", fx.of("release"));
    await sleep("nap", 100);
    return `${winner} ${caught}`;
  };

/** Never change these: stored journals have them. */
const VERSION_1 = [
  'T\x01{"at":0,"order":["+m2Z0wgamGAW","B4y9sbDxw8i"]}',
  'T\x01{"at":2,"order":["oRbdUwXW_gO"],"failures":{"oRbdUwXW_gO":{"error":{"thrown":' +
    '["error",["TypeError","Error"],{"code":7},{"name":"TypeError","message":"no"}]},"acted":true}}}',
  'T\x01{"at":3,"order":["fX9kw7crRFu"]}',
  'T\x01{"at":4,"order":["m2Z0wgamGAW"]}',
];

test("a journal of version 1 is written so, and is replayed also if each record is there twice", async () => {
  const fieldsOf = (text: string) => [text.slice(0, 2), JSON.parse(text.slice(2))];
  const first = simulate(decide(new Effects()));
  await first.run();
  expect(textOf(first.journal).map(fieldsOf)).toMatchObject(VERSION_1.map(fieldsOf));

  const fx = new Effects();
  const journal = VERSION_1.flatMap((text) => [Buffer.from(text), Buffer.from(text)]);
  const replay = simulate(decide(fx), { journal });
  for (const [name, step] of first.steps) replay.steps.set(name, step);
  expect([await replay.run(), fx.done, replay.warnings]).toEqual(["fast TypeError: no 7", [], []]);
});

test.each(["P\x01{}", "T\x02{}", "T\x01{", 'T\x01{"order":[1]}', 'T\x01{"at":1e12,"order":["a"]}'])(
  "a journal with the record %j is replaced, with one warning",
  async (text) => {
    const fx = new Effects();
    const run = simulate(decide(fx), { journal: [Buffer.from(text)] });
    expect([await run.run(), fx.done]).toEqual(["fast TypeError: no 7", ["charge", "release"]]);
    expect(run.warnings).toEqual([expect.stringContaining("another SDK or version")]);
  },
);

test("a step does not begin if the record before it is refused", async () => {
  const fx = new Effects();
  const run = simulate(
    ({ step }) =>
      step(
        "charge",
        fx.of("charge", () => new Error("no")),
      ).catch(() => step("release", fx.of("release"))),
    { refuses: ({ journal }) => (journal && run.passes === 1 ? "QUEUE_FULL" : undefined) },
  );
  expect([await run.run(), run.passes, fx.done]).toEqual(["", 2, ["charge", "release"]]);
});

test("10,000 overlapping calls fit, and share their records", async () => {
  const run = simulate(
    async ({ step, sleep }) => {
      const names = Array.from({ length: 9999 }, (_, i) => `resize/${`${i}`.padStart(100, "0")}`);
      const queue = names.values();
      const lane = async () => {
        for (const name of queue) await step(name, () => {});
      };
      await Promise.all(Array.from({ length: 20 }, lane));
      await sleep("nap", 100);
    },
    { latency: () => 0 },
  );
  expect([await run.run(), run.warnings]).toEqual(["", []]);
  expect(run.saves.length).toBeLessThan(15_000);
});

test("a run continues with one warning when its journal is full, and keeps its earlier decisions", async () => {
  const fx = new Effects();
  const long = () => Object.assign(new Error("x".repeat(500)), { detail: "y".repeat(500) });
  const run = simulate(
    async ({ step, sleep }) => {
      for (let i = 0; i < 800; i++) await step(`${i}`, fx.of(`${i}`, long, Infinity)).catch(() => {});
      await sleep("nap", 100);
    },
    { restarts: false },
  );
  expect(await run.run()).toBe("");
  expect(run.warnings).toEqual([expect.stringContaining("journal is full")]);
  expect(fx.done.filter((name) => name === "500")).toHaveLength(1);
});

test("6,000 small failures outlast a wait", async () => {
  const fx = new Effects();
  const run = simulate(async ({ step, sleep }) => {
    for (let i = 0; i < 6000; i++)
      await step(
        `mail/${i}`,
        fx.of(`${i}`, () => new Error(`no ${i}`)),
      ).catch(() => {});
    await sleep("nap", 100);
  });
  expect([await run.run(), fx.done.length]).toEqual(["", 6000]);
});

test("retries do not add up in the journal", async () => {
  const fx = new Effects();
  const run = simulate(
    async ({ step }) => {
      await Promise.all([step("a", () => {}), step("b", () => {})]);
      await step(
        "flaky",
        fx.of("flaky", () => new Retry("down", { after: 1 }), 200),
        { decision: false },
      ).finally(() => step("c", () => {}));
    },
    { maxAttempts: Infinity },
  );
  expect(await run.run()).toBe("");
  expect(textOf(run.journal).join("").length).toBeLessThan(400);
});
