// Generates handlers that pay each of several people through the first bank that works.

import { inspect } from "node:util";
import { Fail, Retry, Snooze } from "../src/worker/fail.js";
import type { TaskContext } from "../src/worker/steps/api.js";
import { randomOf } from "./random-handlers.js";
import { simulate } from "./simulated-run.js";
import { pause } from "./virtual-time.js";

const BANKS = 3;
const RETRIES = 40;

/** It is not declared, and has more than a copy can keep. */
class BankError extends Error {
  readonly response = new Response("", { status: 503 });
}

const NAMES: ((person: number, bank: number) => string)[] = [
  (person, bank) => `pay/${person}-${bank}`,
  (person, bank) => `bank ${bank}/${person}`,
  (person, bank) => `${"abcde"[person]}${"xyz"[bank]}`,
];

/** How a handler ends if some people are not paid. */
const ENDINGS: ((errors: Error[]) => unknown)[] = [
  (errors) => errors[0],
  (errors) => errors.at(-1),
  (errors) => new AggregateError(errors),
  (errors) => new Retry("unpaid", { cause: errors[0] }),
  (errors) => new Error(`unpaid: ${errors.map(({ message }) => message).join("; ")}`),
  () => new Retry("unpaid"),
  () => new Fail("UNPAID"),
  () => new Snooze(1),
];

/** Runs the handler of a seed, and retries it until it succeeds. Returns what has gone wrong, if anything. */
export async function judgePayout(seed: number): Promise<string | undefined> {
  const random = randomOf(seed);
  const pick = <T>(items: readonly T[]) => items[random(items.length)]!;
  const people = [0, 1, 2, 3, 4].slice(0, 2 + random(4));
  const nameOf = pick(NAMES);
  const ending = pick(ENDINGS);
  const shape = pick(["stops", "collects", "parallel", "nested"] as const);
  const [naps, deployAt, bugUntil] = [random(2), 2 + random(4), pick([0, 0, 8])];
  const outages = people.map(() => Array.from({ length: BANKS }, () => pick([0, 1, 1, 1, 2])));
  const payments = people.map(() => 0);

  async function pay(person: number, { step, sleep }: TaskContext): Promise<Error | undefined> {
    for (let bank = 0; ; bank++) {
      const name = nameOf(person, bank);
      const isLast = bank === BANKS - 1;
      const transfer = async () => {
        await pause(random(20));
        if (outages[person]![bank]!-- > 0) throw new BankError(`refused: ${name}`);
        payments[person]!++;
      };
      try {
        return void (await step(name, transfer, isLast ? { decision: false } : {}));
      } catch (error) {
        if (!(error instanceof BankError) || error.response.status !== 503) throw error;
        if (isLast) return error;
        if (run.passes >= deployAt) await step(`log ${name}`, () => inspect(error).length);
        if (naps) await sleep(`nap ${name}`, 100);
      }
    }
  }

  async function payAll(context: TaskContext): Promise<void> {
    const outcomes = shape === "parallel" ? await Promise.all(people.map((each) => pay(each, context))) : [];
    while (outcomes.length < people.length && !(shape === "stops" && outcomes.at(-1)))
      outcomes.push(await pay(outcomes.length, context));
    if (run.passes < bugUntil) throw new Error("a bug");
    const errors = outcomes.filter((error) => !!error);
    if (errors.length > 0) throw ending(errors);
  }

  const tries = { attempts: 1 + random(3), backoff: 10 };
  const run = simulate(
    (context) => (shape === "nested" ? context.step("all", () => payAll(context), tries) : payAll(context)),
    {
      retryOn: pick([undefined, Error, () => true]),
      restarts: pick([true, false]),
      // A crash beside a running step may repeat that.
      kills: (point) => shape !== "parallel" && point === "after a save" && random(10) === 0,
    },
  );
  let end = await run.run();
  for (let i = 0; end && i < RETRIES; i++) end = await run.run();
  return end || payments.some((count) => count !== 1) ? `${shape}: paid ${payments} ${end}` : undefined;
}
