import { Limits, type FunctionLimits } from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import { describe, expect, onTestFinished, test } from "vitest";
import { FunctionLimitsSchema } from "../src/gen/reparto/v1/admin_pb.js";
import { balancer, client, logger } from "./setup.js";
import { toWire } from "../src/limits/convert.js";

const rate = { count: 10, per: 60_000, burst: 2 };
// Some limits exclude others.
const SETS: FunctionLimits[] = [
  { balance: "least-busy" },
  { balance: "by-key", maxWait: 6000 },
  { maxRunning: 4, rate, keyMaxRunning: 2, keyRate: rate, onLimit: "refuse", admit: "would-meet-deadline" },
  { keyMaxRunning: 1, keyMaxRunningFor: { "vip-*": 5 }, keyRateFor: { a: rate }, keyWeights: { a: 3 } },
  { scope: "cluster", keyOrder: "strict", defaultMaxAttempts: 7, defaultAttemptTimeout: 5000 },
  { scope: "cluster", keyDebounce: 1000, keyDebounceMax: 5000, defaultRetention: 3_600_000 },
  {},
];

test("the sets have every field of the contract", () => {
  const names = FunctionLimitsSchema.fields.map(({ localName }) => localName);
  expect(new Set(SETS.flatMap(Object.keys))).toEqual(new Set(names));
});

describe.each(["grpc", "http", "fake"] as const)("%s", (kind) => {
  test("get returns what set has stored, and a mistake changes nothing", async () => {
    const c = kind === "fake" ? new FakeClient({ logger }) : client((await balancer())[kind], kind);
    onTestFinished(() => c.close());
    const limits = new Limits(c);
    for (const set of SETS) {
      await limits.set("f", set, { replace: true });
      for (const wrong of [undefined, { concurrency: 1 }, { onLimit: "drop" }, { keyWeights: new Map() }])
        await expect(limits.set("f", wrong as FunctionLimits)).rejects.toThrow(TypeError);
      expect(await limits.get("f")).toEqual(set);
    }
  });

  async function open(): Promise<Limits> {
    const c = kind === "fake" ? new FakeClient({ logger }) : client((await balancer())[kind], kind);
    onTestFinished(() => c.close());
    return new Limits(c);
  }

  test("update changes only what it names", async () => {
    const limits = await open();
    await limits.update("f", { keyOrder: "strict", maxRunning: 3 });
    await limits.update("f", { rate, keyOrder: undefined });
    await limits.update("f", { maxRunning: null, keyMaxRunning: 2 });
    await limits.update("f", {});
    expect(await limits.get("f")).toEqual({ keyOrder: "strict", rate, keyMaxRunning: 2 });
    await limits.update("f", { keyOrder: "none", rate: { count: 1, per: 1000 } });
    expect(await limits.get("f")).toEqual({ rate: { count: 1, per: 1000 }, keyMaxRunning: 2 });
  });

  test("set refuses to remove what it does not name", async () => {
    const limits = await open();
    await limits.set("f", { keyOrder: "strict" }, { replace: true });
    for (const unnamed of [{}, { rate }])
      await expect(limits.set("f", unnamed)).rejects.toMatchObject({ reason: "LIMITS_NOT_NAMED" });
    expect(await limits.get("f")).toEqual({ keyOrder: "strict" });
  });

  test("set takes values that name all present limits", async () => {
    const limits = await open();
    for (const maxRunning of [2, 2, 3]) await limits.set("f", { maxRunning, rate, keyRate: rate });
    await limits.set("f", { maxRunning: 3, rate, keyRate: null });
    const read = await limits.get("f");
    delete read.maxRunning;
    await limits.set("f", read);
    expect(await limits.get("f")).toStrictEqual({ rate });
    await limits.set("f", { ...(await limits.get("f")), rate: undefined });
    expect(await limits.get("f")).toEqual({});
  });
});

test("the fake refuses the same combinations as a balancer", async () => {
  await using fake = new FakeClient({ logger });
  const both = [new Limits(client((await balancer()).grpc)), new Limits(fake)];
  const parts: FunctionLimits[] = [
    { keyOrder: "strict" },
    { keyDebounce: 1000 },
    { keyDebounceMax: 5000 },
    { onLimit: "keep-latest" },
    { onLimit: "keep-first" },
  ];
  const reasons = new Set<unknown>();
  for (const [i, first] of parts.entries()) {
    for (const [j, second] of parts.entries()) {
      const outcomes = both.map(async (limits) => {
        const reasonOf = (call: Promise<unknown>) => call.then(String, ({ reason }) => reason as string);
        return [
          await reasonOf(limits.set(`set-${i}-${j}`, { ...first, ...second }, { replace: true })),
          await reasonOf(limits.update(`update-${i}-${j}`, first)),
          await reasonOf(limits.update(`update-${i}-${j}`, second)),
          { ...(await limits.get(`update-${i}-${j}`)), scope: undefined },
        ];
      });
      const [real, faked] = await Promise.all(outcomes);
      expect(faked).toEqual(real);
      reasons.add(real![0]);
    }
  }
  expect(reasons).toContain("LIMITS");
});

test("a limit applies", async () => {
  const c = client((await balancer()).grpc);
  await new Limits(c).set("f", { onLimit: "keep-first" });
  expect(await c.enqueue("f", "1", { key: "k" })).toBe(await c.enqueue("f", "2", { key: "k" }));
});

test.each(["grpc", "http"] as const)("maxWait ends a call over %s, with a retry delay", async (kind) => {
  const c = client((await balancer())[kind], kind);
  await new Limits(c).set("f", { maxWait: "20ms" });
  await expect(c.submit("f", "1", { timeout: "1h" })).rejects.toMatchObject({
    reason: "TASK_EXPIRED",
    retryAfter: 500,
    message: expect.stringContaining("within 20ms, the max-wait of function f") as string,
  });
  await expect(new Limits(c).set("f", { balance: "leastconn" as "by-key" })).rejects.toThrow(
    "pass one of round-robin, least-busy, by-key",
  );
});

test("only a chosen scope of keep-latest is sent", () => {
  expect(toWire({ onLimit: "keep-latest" }).scope).toBeFalsy();
  expect(toWire({ onLimit: "keep-latest", scope: "balancer" }).scope).toBe(2);
  expect(toWire({ onLimit: "keep-first", scope: "balancer" }).scope).toBe(0);
});
