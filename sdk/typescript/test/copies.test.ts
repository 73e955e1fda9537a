// What a handler may do with the copy of an error in a new process.

import { inherits, inspect } from "node:util";
import { Code, ConnectError } from "@connectrpc/connect";
import { expect, test } from "vitest";
import { Effects, simulate, type Scenario } from "./simulated-run.js";

class Base extends Error {}

class Declined extends Base {
  readonly #code = 51;
  readonly body = `${"x".repeat(1000)}end`;
  readonly response = new Response("no", { status: 402 });

  get code(): number {
    return this.#code;
  }

  isFinal(): boolean {
    return this.#code > 50;
  }

  hasMessage(): boolean {
    return !!this.message;
  }

  override toString(): string {
    return `declined with ${this.#code}`;
  }
}

function OldStyle() {}
inherits(OldStyle, Error);

const SENTINEL = new Error("declined");

interface Saga extends Scenario {
  error?(): unknown;
  /** The second pass has another step. */
  deploys?: boolean;
  decision?: boolean;
}

async function saga(releases: (error: Declined) => unknown, options: Saga = {}): Promise<string> {
  const { error = () => new Declined("no"), deploys, decision } = options;
  const fx = new Effects();
  const run = simulate(async ({ step, sleep }, { attempt }) => {
    const caught: unknown = await step("charge", fx.of("charge", error, Infinity), { decision }).catch(
      (e) => e,
    );
    const name = (await releases(caught as Declined)) ? "release" : "ship";
    if (deploys && attempt > 1) await step("new", () => {});
    await step(name, fx.of(name));
    await sleep("nap", 100);
  }, options);
  return [await run.run(), ...fx.done].join(" ").trim();
}

type Case = [string, (error: Declined) => unknown, Saga?];
const print = (error: Declined) => [
  `${error}`,
  inspect(error),
  JSON.stringify(error),
  structuredClone(error),
];

test.each<Case>([
  ["its class", (e) => e instanceof Declined && e.constructor === Declined && e.hasMessage()],
  ["other classes", (e) => !(e instanceof TypeError) && e instanceof Error && e instanceof Base],
  ["the name of its class", (e) => e.constructor.name === "Declined"],
  ["getters", (e) => e.code === 51 && e.response instanceof Response && !e.response.ok],
  ["a field that the original lacked", (e) => !("errno" in e) && !Reflect.get(e.response, "data")],
  [
    "the end of a long message",
    (e) => e.message.endsWith("no") && e.response.status,
    { error: () => new Declined("no".padStart(9000)) },
  ],
  ["its text", print],
  ["the text of a declared class", print, { errors: [Declined] }],
  [
    "a class with a test of its own",
    (e) => e instanceof ConnectError,
    { error: () => new ConnectError("no", Code.Aborted) },
  ],
  ["a constant of this process", (e) => e === SENTINEL, { error: () => SENTINEL, restarts: false }],
])("a deploy repeats no step whose handler asks for %s", async (_, releases, options) => {
  expect(await saga(releases, { ...options, deploys: true })).toBe("charge release");
});

test.each<Case>([
  ["headers", (e) => e.response.headers.has("content-type")],
  ["a body", (e) => e.response.text()],
  ["the end of a long text", (e) => e.body.endsWith("end")],
  ["a method of an unknown class", (e) => e.hasMessage()],
  ["a private field", (e) => e.isFinal(), { errors: [Declined] }],
  ["the constructor", (e) => e.constructor === Declined],
  [
    "a class that does not extend Error",
    (e) => e instanceof OldStyle,
    { error: () => Object.create(OldStyle.prototype) },
  ],
])("a step runs again if its handler needs %s, unless it is a decision", async (_, releases, options) => {
  expect(await saga(releases, { ...options, decision: false })).toBe("charge release charge");
  expect(await saga(releases, options)).toBe("failed: STEP_OUTCOME_CHANGED charge release");
});

test("a missing field repeats nothing while the handler keeps its way", async () => {
  expect(await saga((e) => [e.response.headers])).toBe("charge release");
});

test("an original that has changed is not thrown again", async () => {
  const shared = Object.assign(new Error("no"), { code: 1 });
  const releases = (error: Declined) => [error.code === 1, shared.code++][0];
  expect(await saga(releases, { error: () => shared, restarts: false })).toBe("charge release");
});
