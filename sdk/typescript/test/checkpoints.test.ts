// A replay holds its checkpoints and its progress back.

import { expect, test } from "vitest";
import { Effects, simulate, type SimulatedRun } from "./simulated-run.js";
import { pause } from "./virtual-time.js";

const writesOf = ({ saves }: SimulatedRun) =>
  saves.flatMap(({ steps = [] }) => steps.map(({ name, value }) => `${name}${Buffer.from(value)}`)).join(" ");

test("each value is written once, before the next step, and progress never goes backwards", async () => {
  const run = simulate(async ({ checkpoint, progress, step, sleep }) => {
    for (const [turn, name] of ["a", "b", "c"].entries()) {
      progress(turn);
      await checkpoint("turn", turn);
      await step(name, () => {});
      await sleep(`nap/${turn}`, 100);
    }
    await checkpoint("turn", 3);
  });
  expect([await run.run(), writesOf(run)]).toEqual(["", "turn0 a turn1 b turn2 c turn3"]);
  expect([run.progress, run.warnings]).toEqual([[0, 1, 2, 2], []]);
});

test("work outside of steps loses nothing: a cursor is written at once, and the rest after a second", async () => {
  const seen: string[] = [];
  const run = simulate(async ({ checkpoint, saved, sleep }) => {
    await sleep("nap", 100);
    await saved("cursor");
    for (const [name, ms] of [
      ["a", 0],
      ["cursor", 0],
      ["b", 1100],
      ["c", 0],
    ] as const) {
      await checkpoint(name, 1);
      await pause(ms);
      seen.push(writesOf(run));
    }
  });
  await run.run();
  expect(seen).toEqual(["", "a1 cursor1", "a1 cursor1 b1", "a1 cursor1 b1 c1"]);
});

test("no step begins after a held checkpoint was refused, and the handler can't catch that", async () => {
  const fx = new Effects();
  const run = simulate(
    async ({ checkpoint, step, sleep }, { attempt }) => {
      await sleep("nap", 100);
      await checkpoint("status", 1);
      await step("charge", fx.of(`charge ${attempt}`)).catch(() => step("invoice", fx.of("invoice")));
    },
    { refuses: ({ steps }) => (steps && run.passes === 2 ? "QUEUE_FULL" : undefined) },
  );
  expect([await run.run(), fx.done]).toEqual(["", ["charge 3"]]);
});

test.each([true, false])("a total gets a warning only if it counts twice: %s", async (twice) => {
  const run = simulate(
    async ({ checkpoint, saved, receive }) => {
      let total = (await saved<number>("total")) ?? 0;
      for (let turn = twice ? 0 : total; turn < 2; turn++) {
        await receive(`deposit/${turn}`, "m");
        await checkpoint("total", ++total);
      }
      return `${total}`;
    },
    { signalMs: 60_000 },
  );
  expect([await run.run(), run.warnings]).toEqual(
    twice ? ["3", [expect.stringContaining('"total"')]] : ["2", []],
  );
});

test("a poller with a cursor and one name keeps its failure, and the log names the cure", async () => {
  const fx = new Effects();
  const run = simulate(async ({ checkpoint, saved, step, sleep }) => {
    for (let n = (await saved<number>("n")) ?? 0; n < 3; n++) {
      if (
        await step(
          "poll",
          fx.of("poll", () => "not yet", 3),
        ).then(
          () => true,
          () => false,
        )
      )
        return `${n}`;
      await step(`log/${n}`, () => {});
      await checkpoint("n", n + 1);
      await sleep(`nap/${n}`, 100);
    }
  });
  expect([await run.run(), fx.done.length]).toEqual(["", 1]);
  expect(run.warnings[0]).toMatch(/"poll".*add the round to the step's name/);
});
