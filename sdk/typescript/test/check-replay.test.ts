import { Retry, type RunContext } from "@reparto/sdk/node";
import { FakeClient, type FakeClientOptions } from "@reparto/sdk/testing";
import { expect, test, vi } from "vitest";
import { z } from "zod";
import { echo, logger } from "./setup.js";

class Declined extends Error {}

function checked(handler: (context: RunContext) => Promise<unknown>, options?: FakeClientOptions) {
  return new FakeClient({ checkReplay: true, logger, ...options })
    .task("main", async (_, context) => void (await handler(context)))
    .task("echo", echo);
}

const saga =
  (charge: () => unknown) =>
  ({ step }: RunContext) =>
    step("charge", charge).catch((error) => step(error instanceof Declined ? "release" : "alarm", () => {}));

let counter = 0;

test.each<[string, (context: RunContext) => Promise<unknown>]>([
  [
    'at step("heads"): a replay has called step("tails")',
    ({ step }) => step(counter++ ? "tails" : "heads", () => {}),
  ],
  ['at step("once"): a replay has ended', async ({ step }) => counter++ || step("once", () => {})],
  ['at step("release")', saga(() => Promise.reject(new Declined()))],
  ['payload of call("mail")', ({ call }) => call("mail", "echo", `${Date.now()}`)],
  ['payload of startAll("all")', ({ startAll }) => startAll("all", "echo", ["a", `${counter++}`])],
  ['value of checkpoint("at")', ({ checkpoint }) => checkpoint("at", Math.random())],
  ['"when" does not survive: at "value.at"', ({ step }) => step("when", () => ({ at: new Date() }))],
  [
    'checkpoint "total" and changed it again',
    async ({ saved, checkpoint, step }) => {
      await checkpoint("total", ((await saved<number>("total")) ?? 0) + 10);
      await step("report", () => {});
    },
  ],
  ['"error" does not survive', ({ step }) => step("error", () => new Declined())],
])("checkReplay reports: %s", async (message, handler) => {
  counter = 0;
  const c = checked(handler);
  await expect(c.run("main", "")).rejects.toMatchObject({ reason: "REPLAY_DIFFERS" });
  await expect(c.idle()).rejects.toThrow(message);
});

test("checkReplay reports a decision that changes during a wait", async () => {
  let isOpen = true;
  const c = checked(async ({ step, sleep }) => {
    await step(isOpen ? "order" : "refuse", () => {});
    await sleep("day", "1d");
  });
  await c.enqueue("main", "");
  await c.idle();
  isOpen = false;
  await expect(c.advance("2d")).rejects.toThrow('at step("order")');
});

test("checkReplay passes a correct handler, and calls none of its steps twice", async () => {
  const charge = vi.fn(() => Promise.reject(new Declined()));
  const flaky = vi.fn().mockRejectedValueOnce(new Retry("down"));
  const count = vi.fn(() => counter++);
  const handler = async (context: RunContext) => {
    const { step, call, sleep, saved, checkpoint, startAll, waitAll, emit } = context;
    for (let page = (await saved<number>("page")) ?? 0; page < 3; page++) {
      await step(`page/${page}`, count);
      await checkpoint("page", page + 1);
    }
    await saga(charge)(context);
    await step("flaky", flaky);
    const day = await step("day", () => new Date(), z.coerce.date());
    const winner = await Promise.race([sleep("limit", "10s"), call("fast", "echo", day.toJSON())]);
    await step("outer", async () => emit(`${await step("inner", count)} ${!!winner}`));
    await waitAll(await startAll("set", "echo", Math.random() < 0.5 ? ["a", "b"] : ["b", "a"]));
  };
  const c = checked(handler, { errors: [Declined] });
  await c.run("main", "");
  await c.idle();
  expect([charge, flaky, count].map(({ mock }) => mock.calls.length)).toEqual([1, 2, 4]);
});

test("checkReplay passes a loop that counts before its sleep", async () => {
  const client = new FakeClient({ checkReplay: true });
  client.task("poll", async (_, { saved, step, checkpoint, sleep }) => {
    for (let n = (await saved<number>("n")) ?? 0; n < 3; n++) {
      await step(`page/${n}`, () => n);
      await checkpoint("n", n + 1);
      await sleep(`nap/${n}`, "1m");
    }
  });
  await client.enqueue("poll", "");
  await client.advance("1h");
  expect(client.recorded[0]!.state).toBe("succeeded");
});
