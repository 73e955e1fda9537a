// A bigint that would arrive as a number. `npm run check` judges the types in this file.

import {
  defineFunction,
  defineJob,
  json,
  Worker,
  type JobOptions,
  type TypedFunction,
} from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import { type } from "arktype";
import { expect, expectTypeOf, test, vi } from "vitest";
import { z } from "zod";
import { logger } from "./setup.js";

const LARGE = 1234567890123456789n;
const Id = z.coerce.string().transform(BigInt);

interface Tree<Leaf> {
  leaf?: Leaf;
  parent: Tree<Leaf> | null;
  children: Tree<Leaf>[];
}
type Json = string | number | boolean | null | Json[] | { [key: string]: Json };
type Branded<T> = T & { readonly brand: "user" };

test("a definition that promises a bigint without a schema does not compile", () => {
  const definitions = [
    // @ts-expect-error -- a field
    defineJob<{ user: bigint }>("f"),
    // @ts-expect-error -- with options
    defineJob<{ user: bigint; count: number }>("f", { maxAttempts: 1 }),
    // @ts-expect-error -- a job with a result
    defineJob<{ user: bigint }, string>("f", { output: true }),
    // @ts-expect-error -- its result
    defineJob<string, bigint>("f", { output: true }),
    // @ts-expect-error -- the whole payload
    defineFunction<bigint, string>("f"),
    // @ts-expect-error -- an array in the result
    defineFunction<string, { ids: readonly bigint[] }>("f", {}),
    // @ts-expect-error -- only the other side has a schema
    defineFunction<bigint, bigint>("f", { input: Id }),
    // @ts-expect-error -- optional, or null
    defineJob<{ user?: bigint | null }>("f"),
    // @ts-expect-error -- a string is no number
    defineJob<string | bigint>("f"),
    // @ts-expect-error -- nor is one literal any number
    defineJob<0 | bigint>("f"),
    // @ts-expect-error -- a tuple
    defineJob<[number, bigint]>("f"),
    // @ts-expect-error -- a tuple with a rest
    defineJob<[bigint, ...number[]]>("f"),
    // @ts-expect-error -- a record
    defineJob<Record<string, bigint>>("f"),
    // @ts-expect-error -- one member of a union
    defineJob<{ kind: "a" } | { kind: "b"; user: bigint }>("f"),
    // @ts-expect-error -- a recursive type
    defineJob<Tree<bigint>>("f"),
    // @ts-expect-error -- a brand
    defineJob<Branded<bigint>>("f"),
    // @ts-expect-error -- beside a field of any type
    defineJob<{ user: bigint; more: unknown }>("f"),
  ];
  // @ts-expect-error -- the types come from the variable
  const annotated: TypedFunction<{ user: bigint }, string> = defineFunction("f");
  for (const { name } of [...definitions, annotated]) expect(name).toBe("f");
});

test("other definitions compile, and keep their types", () => {
  const job = <T>(name: string, options?: JobOptions) => defineJob<T>(name, options);
  const withResult = <In extends object, Out>() => defineJob<{ body: In }, Out[]>("f", { output: true });
  const fn = <In, Out>() => defineFunction<In, Out>("f");
  const definitions = [
    job<string>("f"),
    withResult<object, number>(),
    fn<string, number>(),
    defineJob<{ user: number | bigint; ids?: (number | bigint)[] }>("f"),
    defineJob<Branded<number | bigint>>("f"),
    defineJob<Tree<string>>("f"),
    defineFunction<Json, unknown>("f"),
    defineFunction<ReturnType<typeof JSON.parse>, void>("f"),
    defineJob<{ at: Date; price: { cents: bigint; toJSON(): string }; size(): bigint }>("f"),
    defineJob<bigint>("f", { input: Id }),
    defineJob<bigint, bigint>("f", { input: Id, output: (value) => BigInt(String(value)) }),
    defineJob("f", { input: type("string | number").pipe((id) => BigInt(id)) }),
  ];
  for (const { name } of definitions) expect(name).toBe("f");
  const inferred = defineFunction("f", {
    input: z.object({ user: Id }),
    output: (value) => BigInt(String(value)),
  });
  expectTypeOf(inferred.input!).returns.toEqualTypeOf<{ user: bigint }>();
  expectTypeOf(inferred.output!).returns.toEqualTypeOf<bigint>();
});

/** Runs a handler, and returns the warnings of its worker. */
async function warningsOf(handler: (client: FakeClient) => unknown, fn = defineFunction<null, unknown>("f")) {
  const warn = vi.fn();
  await using client = new FakeClient();
  client.serve(new Worker({ logger: { ...logger, warn } }).task(fn, () => handler(client)));
  await client.submit(fn, null);
  await client.submit(fn, null);
  return warn.mock.calls.flat();
}

const untyped = defineJob<unknown>("mail");

test.each<[string, (client: FakeClient) => unknown]>([
  ["a payload", (client) => client.enqueue(untyped, { user: 7n })],
  ["a result", () => ({ user: 7n })],
  ["json()", () => json({ user: 7n })],
  ["a large ID that a number prints", () => ({ user: 1234567890123456800n })],
])("a bigint that arrives as a number warns once: %s", async (_, handler) => {
  expect(await warningsOf(handler)).toEqual([expect.stringMatching(/value\.user.*bigint.*as a number/)]);
});

test("a bigint that arrives as one gets no warning", async () => {
  const checked = defineJob("mail", { input: z.object({ user: Id }) });
  expect(await warningsOf((client) => client.enqueue(checked, { user: 7n }))).toEqual([]);
  expect(await warningsOf(() => 7n, defineFunction<null, unknown>("f", { output: Id }))).toEqual([]);
  expect(await warningsOf(() => ({ user: LARGE }))).toEqual([]);
});

test("a bigint in a job's result warns only without a schema", async () => {
  const checked = defineJob<null, unknown>("f", { output: Id });
  const unchecked = defineJob<null, unknown>("f", { output: true });
  for (const [job, warnings] of [
    [checked, 0],
    [unchecked, 1],
  ] as const) {
    const warn = vi.fn();
    await using client = new FakeClient();
    client.serve(new Worker({ logger: { ...logger, warn } }).task(job, () => 7n));
    await client.run(job, null);
    expect(warn).toHaveBeenCalledTimes(warnings);
  }
});

test("the manual's schema makes each bigint again", async () => {
  const same = defineFunction("same", { input: Id, output: Id });
  await using client = new FakeClient().serve(new Worker({ logger }).task(same, (task) => task.json()));
  for (const id of [7n, LARGE, 1234567890123456800n]) expect((await client.submit(same, id)).json()).toBe(id);
});
