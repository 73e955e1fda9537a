// The compiler agrees with the worker about what may be sent. `tsc` checks the types in this file.

import { defineFunction, outboxRow, Schedules, type TypedFunction } from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import { type } from "arktype";
import { expect, expectTypeOf, onTestFinished, test } from "vitest";
import { z } from "zod";
import { logger } from "./setup.js";

const zodAmount = z.object({ amount: z.string().transform(Number) });
const arkAmount = type({ amount: "string.numeric.parse" });
const INVALID = { reason: "INVALID_PAYLOAD" };

function fake(): FakeClient {
  const client = new FakeClient({ logger });
  onTestFinished(() => client.close());
  return client;
}

test("senders have the input of a schema, and readers its output", async () => {
  const zod = defineFunction("zod", { input: zodAmount, output: zodAmount });
  const ark = defineFunction("ark", { input: arkAmount, output: arkAmount });
  type Converting = TypedFunction<
    { amount: number },
    { amount: number },
    { amount: string },
    { amount: string }
  >;
  expectTypeOf(zod).toEqualTypeOf<Converting>();
  expectTypeOf(ark).toEqualTypeOf<Converting>();
  for (const pay of [zod, ark]) {
    const client = fake().task(pay, (task) => ({ amount: (2 * task.json().amount).toFixed() }));
    const doubled: number = (await client.submit(pay, { amount: "7" })).json().amount;
    expect(doubled).toBe(14);
    // @ts-expect-error -- the worker refuses it
    await expect(client.run(pay, { amount: 7 })).rejects.toMatchObject(INVALID);
    // @ts-expect-error -- the caller would refuse the result
    fake().task(pay, (task) => task.json());
  }
});

test("each way to send a task takes the input", async () => {
  const pay = defineFunction("pay", { input: arkAmount, output: (value) => String(value) });
  const input = { amount: "7" };
  const client = fake()
    .task(pay, (task) => task.json().amount.toFixed(1))
    .task("parent", async (_, { call, start, startAll, step }) => {
      await start("one", pay, input);
      await startAll("many", pay, [input]);
      const { amount } = await step("price", () => input, arkAmount);
      return (await call("last", pay, { amount: amount.toFixed() })).json();
    });
  await client.enqueue(pay, input);
  await client.enqueueAll([{ function: pay, input }]);
  await client.chain([{ function: pay, input }]);
  await client.mapJoin(pay, [input], { function: pay, input });
  await new Schedules(client).put({ id: "s", every: "1h", task: { function: pay, input } });
  expect(outboxRow(pay, input).args[0]).toBe("pay");
  expect((await client.run("parent", "")).text()).toBe("7.0");
  await client.idle();
  expect(new Set(client.recorded.map(({ state }) => state))).toEqual(new Set(["succeeded"]));
});

test("an output whose JSON is a valid input may be sent too, and declared types still fit", async () => {
  const input = z.object({ at: z.string().transform((text) => new Date(text)), size: z.number().default(1) });
  type Order = z.output<typeof input>;
  const inferred = defineFunction("f", { input });
  const annotated: TypedFunction<Order, number> = defineFunction("f", { input });
  const declared = defineFunction<Order, number>("f", { input });
  // @ts-expect-error -- the function returns another type
  defineFunction("f", { input: String }) satisfies TypedFunction<number, number>;
  const bare: TypedFunction<Order, number> = defineFunction("f");
  const client = fake().task(declared, (task) => task.json().at.getTime() + task.json().size);
  expect((await client.submit(inferred, { at: new Date(5).toJSON() })).json()).toBe(6);
  for (const fn of [inferred, annotated, declared, bare])
    expect((await client.submit(fn, { at: new Date(5), size: 2 })).json()).toBe(7);
});

test("a step with options has the type of its schema, or else that of its saved value", async () => {
  const c = new FakeClient({ logger }).task("main", async (_, { step }) => {
    const plain = await step("plain", async ({ attempt }) => ({ attempt }), { attempts: 2 });
    const date = await step("date", () => new Date(5), { schema: z.coerce.date() });
    const parsed = await step("parsed", () => "7", { attempts: 2, schema: (value) => Number(value) });
    const { amount } = await step("ark", () => ({ amount: "1" }), { schema: arkAmount });
    expectTypeOf(amount).toEqualTypeOf<number>();
    // @ts-expect-error -- the wanted type does not replace that of the value
    const wrong: number = await step("wrong", () => "text", { attempts: 2 });
    expectTypeOf([plain, date, parsed] as const).toEqualTypeOf<
      readonly [{ attempt: number }, Date, number]
    >();
    return `${plain.attempt} ${date.getTime()} ${parsed} ${wrong}`;
  });
  expect((await c.run("main", "")).text()).toBe("1 5 7 text");
});
