// When waits hear of their ends, in virtual time.

import { expect, test } from "vitest";
import type { TaskContext } from "../src/worker/steps/api.js";
import { WaitTimeout } from "../src/worker/steps/errors.js";
import { Effects, simulate } from "./simulated-run.js";
import { pause } from "./virtual-time.js";

function verdictOf(wait: Promise<unknown>): Promise<string> {
  return wait.then(
    () => "in time",
    (error: Error) => (error instanceof WaitTimeout ? "timeout" : Promise.reject(error)),
  );
}

test.each([
  ["5s", "timeout"],
  ["20s", "in time"],
] as const)("an outage does not change what a timeout of %s decides", async (timeout, verdict) => {
  const handler = async ({ receive, call }: TaskContext) => {
    await receive("first", "m");
    const waits = [receive("a", "m", { timeout }), call("b", "child", "", { timeout })];
    return (await Promise.all(waits.map(verdictOf))).join();
  };
  const run = simulate(handler, { signalMs: 10_000, onChild: () => ({ ms: 10_000 }), outage: () => 60_000 });
  expect(await run.run()).toBe(`${verdict},${verdict}`);
});

test("a receive takes no signal once a timeout has ended its race", async () => {
  const handler = async ({ receive, step }: TaskContext) => {
    await receive("first", "m");
    const verdict = await verdictOf(Promise.race([receive("a", "m"), receive("b", "m", { timeout: "5s" })]));
    return step("act", () => pause(100).then(() => verdict));
  };
  const run = simulate(handler, { signalMs: 10_000, outage: () => 60_000 });
  expect([await run.run(), run.takenBy]).toEqual(["timeout", ["first"]]);
});

test("a wait beside a step hears within a second", async () => {
  const handler = async ({ receive, step }: TaskContext) => {
    await receive("first", "m");
    await Promise.race([step("write", () => pause(60_000)), receive("stop", "m")]);
    return `${Math.floor(performance.now() / 1000)}`;
  };
  expect(await simulate(handler, { signalMs: 17_000 }).run()).toBe("17");
});

test("a branch gets its second beside a receive", async () => {
  const effects = new Effects();
  const branched = async ({ receive, step }: TaskContext) => {
    const mailed = pause(900).then(() => step("mail", effects.of("mail")));
    mailed.catch(() => {});
    await receive("a", "m");
  };
  await simulate(branched).run();
  expect(effects.done).toEqual(["mail"]);
});

test("one poll orders any number of waits", async () => {
  const handler = async ({ startAll, sleep }: TaskContext) => {
    const children = await startAll("c", "child", Array<string>(500).fill(""));
    await sleep("nap", "1m");
    const order: string[] = [];
    await Promise.all(children.map((child) => child.result().then(() => order.push(child.name))));
    return `${order[0]} ${order.at(-1)}`;
  };
  const run = simulate(handler, { onChild: (name) => ({ ms: 1000 - Number(name.slice(2)) }) });
  expect([await run.run(), run.saves.filter(({ poll }) => poll).length]).toEqual(["c/499 c/0", 1]);
});

test("beginAgain returns the signal of a receive that is on its way, also without await", async () => {
  const run = simulate(
    async ({ receive, beginAgain }, task) => {
      if (task.size > 0) return task.text();
      await receive("read", "m");
      void receive("unread", "m");
      await pause(5);
      void beginAgain("second");
      return "first";
    },
    { signalMs: 0, latency: () => 10 },
  );
  expect([await run.run(), run.saves.at(-1)!.beginAgain!.undelivered]).toEqual(["second", ["unread"]]);
});

test("beginAgain fails the attempt if the balancer refuses it", async () => {
  const handler = ({ beginAgain }: TaskContext) => beginAgain();
  expect(await simulate(handler, { refuses: () => "QUEUE_FULL" }).run()).toBe("failed: QUEUE_FULL");
});
