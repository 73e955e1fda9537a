import { defineFunction, defineJob, json, Worker } from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import * as fc from "fast-check";
import { describe, expect, test, vi } from "vitest";
import { z } from "zod";
import { parseJson } from "../src/large-integers.js";
import { balancer, client, logger } from "./setup.js";

const ID = 1234567890123456789n;

test("an integer is a bigint only if a number would print other digits, and is written back exactly", async () => {
  const integers = fc.nat(90).chain((bits) => fc.bigInt(-(2n ** BigInt(bits)), 2n ** BigInt(bits)));
  await fc.assert(
    fc.property(integers, fc.string(), (n, before) => {
      const text = `{"a":${JSON.stringify(before)},"\\"${n}":[${n},"${n}"]}`;
      const expected = `${Number(n)}` === `${n}` ? Number(n) : n;
      expect(parseJson(text)).toEqual({ a: before, [`"${n}`]: [expected, `${n}`] });
      expect(json(parseJson(text))).toBe(text);
      expect(parseJson(`${n}`)).toBe(expected);
    }),
    { numRuns: 1000, examples: [2n ** 53n, 2n ** 53n + 1n, 2n ** 60n, 10n ** 21n].map((n) => [n, "\\"]) },
  );
});

test("all that JSON.stringify writes of numbers comes back as numbers", async () => {
  await fc.assert(
    fc.property(fc.array(fc.double({ noNaN: true, noDefaultInfinity: true })), (numbers) => {
      const text = JSON.stringify([...numbers, 2 ** 60, Date.now() * 1e6]);
      expect(parseJson(text)).toEqual(JSON.parse(text));
    }),
  );
  const others = "[12345678901234567891.5, 12345678901234567891e0, 0.12345678901234567891]";
  expect(parseJson(others)).toEqual(JSON.parse(others));
});

test("a large integer is found at any depth, and behind a reviver", () => {
  const depth = 1000;
  expect(json(parseJson(`${"[".repeat(depth)}${ID}${"]".repeat(depth)}`))).toContain(`${ID}`);
  const toSet = (_: string, member: unknown) => (Array.isArray(member) ? new Set(member) : member);
  expect(parseJson(`{"a":[-${ID}]}`, toSet)).toEqual({ a: new Set([-ID]) });
});

test("invalid JSON, a circle and the key __proto__ are treated as without a bigint", () => {
  expect(() => parseJson(`{${ID}: 1}`)).toThrow(SyntaxError);
  expect(() => parseJson(`[0${ID}]`)).toThrow(SyntaxError);
  expect(json(parseJson(`{"__proto__":${ID}}`))).toBe(`{"__proto__":${ID}}`);
  const circle: unknown[] = [ID];
  circle.push(circle);
  expect(() => json(circle)).toThrow(/circular/);
});

test("a program that gives BigInt a toJSON keeps its strings", () => {
  const prototype = BigInt.prototype as { toJSON?: () => string };
  prototype.toJSON = function (this: bigint) {
    return this.toString();
  };
  try {
    expect(json({ id: ID })).toBe(`{"id":"${ID}"}`);
  } finally {
    delete prototype.toJSON;
  }
});

test("a number that becomes Infinity gets a warning", async () => {
  const warn = vi.fn();
  const worker = new Worker({ logger: { ...logger, warn } }).task("f", (task) => `${task.json()}`);
  expect((await new FakeClient().serve(worker).submit("f", "1e999")).text()).toBe("Infinity");
  expect(warn.mock.calls.join()).toContain("too large");
});

describe.each(["grpc", "http", "fake"] as const)("large integers by %s", (port) => {
  async function serve(worker: (options: object) => Worker) {
    if (port === "fake") return new FakeClient().serve(worker({ logger }));
    const b = await balancer();
    const running = worker({ balancer: b.grpc, logger });
    void running.run();
    const c = client(b[port], port);
    return Object.assign(c, { [Symbol.asyncDispose]: () => running.stop() });
  }

  test("they pass arguments, steps, children, signals and results", async () => {
    const echo = defineFunction<unknown, unknown>("echo");
    const flow = defineJob<{ id: number | bigint }, unknown[]>("flow", { output: true });
    await using c = await serve((options) =>
      new Worker(options)
        .task(echo, (task) => task.json())
        .task(flow, async (task, { step, call, receive }) => [
          await step("saved", () => task.json()),
          (await call("child", echo, task.json())).json(),
          (await receive("signal", "user")).json(),
        ]),
    );
    const id = await c.enqueue("flow", `{"id": ${ID}}`);
    await c.send(id, "user", json({ id: ID }));
    const result = await c.wait(id);
    expect(result.text()).toBe(`[{"id":${ID}},{"id":${ID}},{"id":${ID}}]`);
    expect(result.json()).toEqual([{ id: ID }, { id: ID }, { id: ID }]);
  });

  test("a schema gets all digits, and may ignore the field", async () => {
    const input = z.object({ id: z.coerce.string() });
    const digits = defineFunction("digits", { input });
    await using c = await serve((options) => new Worker(options).task(digits, (task) => task.json().id));
    for (const id of [ID, 1234567890123456800n, 7n])
      expect((await c.submit("digits", `{"id":${id},"other":${ID}}`)).json()).toBe(`${id}`);
  });
});
