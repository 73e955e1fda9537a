// A value arrives unchanged, or its sender gets an error or a warning.

import { runInNewContext } from "node:vm";
import { defineFunction, Fail, json, Retry, Worker } from "@reparto/sdk/node";
import { call, FakeClient } from "@reparto/sdk/testing";
import * as fc from "fast-check";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { balancer, client, echo, logger, worker } from "./setup.js";

fc.configureGlobal({ seed: 1, numRuns: 200 });

const anyText = fc.string({ unit: fc.integer({ min: 0, max: 0xffff }).map((n) => String.fromCharCode(n)) });
const anything = fc.anything({
  key: fc.oneof(anyText, fc.constantFrom("__proto__", "constructor", "toJSON")),
  maxDepth: 2,
  maxKeys: 3,
  withBoxedValues: true,
  withDate: true,
  withMap: true,
  withNullPrototype: true,
  withSet: true,
});

/** Applies the conversions that `json` documents, and no others. */
function documented(value: unknown): unknown {
  if (value instanceof Date) return value.toISOString();
  if (value instanceof Number || value instanceof String || value instanceof Boolean) value = value.valueOf();
  if (value === 0) return 0;
  if (Array.isArray(value)) return value.map((member) => documented(member ?? null));
  if (Object.prototype.toString.call(value) !== "[object Object]") return value;
  const fields = Object.entries(value as object).filter(([, field]) => field !== undefined);
  return Object.fromEntries(fields.map(([key, field]) => [key, documented(field)]));
}

const parse = (text: string) => call((task) => task.json(), text);

describe.each(["grpc", "http"] as const)("by %s", (port) => {
  test("any payload or result of a typed function arrives unchanged, or is refused", async () => {
    const b = await balancer();
    const take = defineFunction<unknown, null>("take");
    const give = defineFunction<null, unknown>("give");
    let slot: unknown;
    await using w = new Worker({ balancer: b.grpc, logger });
    w.task(take, (task) => ((slot = task.json()), null)).task(give, () => slot);
    void w.run();
    const c = client(b[port], port);
    const seen = { arrived: 0, refused: 0 };
    await fc.assert(
      fc.asyncProperty(anything, async (value) => {
        const sent = { value };
        const refusal = await c.submit(take, sent).then(
          () => undefined,
          (error: Error) => error,
        );
        seen[refusal ? "refused" : "arrived"]++;
        if (refusal) expect(refusal.message).toMatch(/^invalid JSON at "value\.value/);
        else {
          expect(JSON.stringify(slot)).toBe(JSON.stringify(sent));
          expect(slot).toEqual(documented(sent));
        }
        slot = sent;
        const result = c.submit(give, null);
        if (!refusal) return void expect((await result).json()).toEqual(documented(sent));
        await result.then(
          (content) => expect(content.text()).toBe(JSON.stringify(sent)),
          (error) => expect(error.message).toMatch(/no form for a (Map|Set)/),
        );
      }),
    );
    expect(Math.min(seen.arrived, seen.refused)).toBeGreaterThan(30);
  });

  test("text, bytes and metadata arrive unchanged, but for half a character", async () => {
    const b = await balancer();
    let text = "";
    worker(b.grpc, { echo, give: () => text, metadata: (task) => json(Object.entries(task.metadata)) });
    const c = client(b[port], port);
    const keys = fc.oneof(fc.constantFrom("__proto__", "constructor"), fc.string({ minLength: 1 }));
    await fc.assert(
      fc.asyncProperty(anyText, fc.uint8Array(), keys, async (value, bytes, key) => {
        text = value;
        const calls = [
          c.submit("echo", value).then((result) => result.text()),
          c.submit("give", "").then((result) => result.text()),
        ];
        expect(await Promise.all(calls)).toEqual([value.toWellFormed(), value.toWellFormed()]);
        const metadata = { [key]: value.toWellFormed() };
        expect((await c.submit("metadata", "", { metadata })).json()).toEqual(Object.entries(metadata));
        expect([...(await c.submit("echo", bytes)).bytes()]).toEqual([...bytes]);
      }),
      { numRuns: 50 },
    );
  });
});

test("every JSON value keeps its form on the wire, and can be read", async () => {
  const values = fc.oneof(fc.jsonValue(), fc.double({ noNaN: true, noDefaultInfinity: true, min: 2 ** 52 }));
  await fc.assert(
    fc.asyncProperty(values, async (value) => {
      expect(json(value)).toBe(JSON.stringify(value));
      expect(await parse(json(value))).toEqual(documented(value));
    }),
  );
});

test("instances, toJSON and objects of other realms keep their form", () => {
  class Order {
    items = 2;
    onChange = () => {};
    get empty() {
      return this.items === 0;
    }
  }
  class Square {
    side = 2;
    get area() {
      return this.#times(this.side);
    }
    #times(n: number) {
      return n * this.side;
    }
  }
  const shared = { a: 1 };
  const values = [
    new Order(),
    new Square(),
    {
      a: 1,
      toString() {
        return "a";
      },
    },
    new Date(0),
    new URL("a:b"),
    Buffer.of(1),
    runInNewContext("({ a: [{}] })"),
    [shared, shared],
  ];
  for (const value of values) expect(json(value)).toBe(JSON.stringify(value));
  expect(json(undefined)).toBe("null");
});

test("a refusal names the place and the kind of the value", () => {
  class Account {
    #balance = 5;
    get balance() {
      return this.#balance;
    }
  }
  const refused: [unknown, string][] = [
    [new Account(), '"Account"'],
    [/x/, '"RegExp"'],
    [new Blob(["x"]), '"Blob"'],
    [new URLSearchParams("a=1"), '"URLSearchParams"'],
    [new WeakMap(), '"WeakMap"'],
    [new Map([[1, 2]]).keys(), "hidden data"],
    [runInNewContext("new Map()"), "a Map"],
    [Promise.resolve(), "await it"],
    [new Date(NaN), "invalid Date"],
    [{ toJSON: () => NaN }, "NaN"],
  ];
  for (const [value, kind] of refused) {
    expect(() => json({ list: [0, value] })).toThrow('at "value.list[1]"');
    expect(() => json(value)).toThrow(kind);
  }
  const circle: unknown[] = [];
  circle.push(circle, circle);
  expect(() => json(circle)).toThrow("circular");
});

test.each([true, false])(
  "a result is what JSON makes of it, with one warning (%s)",
  async (catchRejections) => {
    const warn = vi.fn();
    const value = [NaN, new Error("x"), undefined, () => {}, Uint8Array.of(1), new Date(NaN), /x/, new Map()];
    const typed = defineFunction<null, unknown>("typed");
    const w = new Worker({ logger: { ...logger, warn }, catchRejections })
      .task(typed, () => value)
      .task("plain", async () => (await new Promise(setImmediate), json(value)))
      .task("set", () => json({ tags: new Set([1]) }));
    const c = new FakeClient().serve(w);
    expect((await c.submit(typed, null)).text()).toBe(JSON.stringify(value));
    expect((await c.submit("plain", "")).text()).toBe(JSON.stringify(value));
    expect(warn.mock.calls).toEqual(value.map((_, i) => [expect.stringContaining(`"value[${i}]"`)]));
    await expect(c.submit("set", "")).rejects.toThrow("a Set");
    await expect(async () => c.submit("plain", json([NaN]))).rejects.toThrow("NaN");
    expect(await call(() => json([NaN]), "")).toBe("[null]");
  },
);

test("a payload may have what JSON leaves out, and that hides no refusal", () => {
  const warn = vi.spyOn(console, "warn").mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  const value = { error: new Error("x"), list: [undefined], onDone: () => {}, bytes: Uint8Array.of(1) };
  expect(json(value)).toBe(JSON.stringify(value));
  expect(() => json({ ...value, last: NaN })).toThrow('"value.last"');
});

test("a failure keeps what wrapped errors say and ask for", async () => {
  const circle = new Error("circle");
  circle.cause = circle;
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  const cases: [unknown, object][] = [
    [
      new Error("save", { cause: new Error("connect", { cause: "refused" }) }),
      { message: "save: connect: refused" },
    ],
    [new Error("save: full", { cause: new Error("full") }), { message: "save: full" }],
    [new AggregateError([new Error("a"), new Error("b")], "all"), { message: "all: a; b", retry: false }],
    [new Error("outer", { cause: new Retry("busy", { reason: "BUSY" }) }), { reason: "BUSY", retry: true }],
    [new AggregateError([new Error("a"), new Retry("b")]), { message: "a; b", retry: true }],
    [new AggregateError([new Retry("a"), new Fail("FINAL", "b")]), { reason: "FINAL", retry: false }],
    [new Fail("FINAL", "a", { cause: new Retry("b") }), { reason: "FINAL", message: "a: b", retry: false }],
    [{ message: "plain" }, { message: "plain" }],
    [{ status: 500 }, { message: "an object with the fields status" }],
    [circle, { message: "circle" }],
    [Object.assign(new Retry("odd"), { after: NaN }), { reason: "HANDLER_ERROR", message: "odd" }],
    [proxy, { reason: "HANDLER_ERROR" }],
  ];
  const b = await balancer();
  worker(b.grpc, { fail: (task) => Promise.reject(cases[Number(task.text())]![0]) });
  const c = client(b.grpc);
  for (const [i, [, failure]] of cases.entries())
    await expect(c.submit("fail", `${i}`, { maxAttempts: 1 })).rejects.toMatchObject(failure);
});
