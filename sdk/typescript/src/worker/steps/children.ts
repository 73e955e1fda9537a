import { create } from "@bufbuild/protobuf";
import { quote } from "../../check.js";
import { parserOf } from "../../client/convert.js";
import { STEP } from "../../client/names.js";
import { Content, type Source } from "../../content.js";
import { flag } from "../../flag.js";
import { TaskState, type Input } from "../../gen/reparto/v1/task_pb.js";
import { SuspendSchema } from "../../gen/reparto/v1/worker_pb.js";
import { onlyNames } from "../../names.js";
import { Fail } from "../fail.js";
import type { Child, ChildOptions } from "./api.js";
import type { Call } from "./call.js";
import { ChildFailed, converting } from "./errors.js";
import { checkName, MAX_NAMES } from "./names.js";
import type { Run } from "./run.js";
import { Starts, type Fn } from "./starts.js";

const checkOptions = onlyNames<object>(
  "a child",
  { ...Object.fromEntries(Object.entries(STEP).filter(([name]) => name !== "id")), detach: true },
  {
    id: "its ID derives from its name",
    timeout: "pass timeToLive or attemptTimeout",
    ttl: "did you mean timeToLive?",
  },
);

/** The children of a run. */
export class Children {
  readonly #starts: Starts;
  /** By name. */
  readonly #outcomes = new Map<string, Input>();
  /** The names of those that only an answer ends. */
  readonly #manual = new Set<string>();
  /** The children that the handler has got, with their functions. */
  readonly #handles = new Map<Child, Fn>();

  constructor(private readonly run: Run) {
    this.#starts = new Starts(run);
    this.#learn(run.host.assigned.inputs);
  }

  async start<Out>(call: Call, fn: Fn<Out>, input: unknown, options: ChildOptions = {}): Promise<Child<Out>> {
    checkOptions(options);
    await this.#starts.one({ call, fn, options }, input);
    return this.#handle(call.name, fn, options);
  }

  async startAll<Out>(
    call: Call,
    fn: Fn<Out>,
    inputs: Iterable<unknown>,
    options: ChildOptions = {},
  ): Promise<Child<Out>[]> {
    const name = checkName(call.name);
    if (typeof inputs !== "object" || inputs instanceof Uint8Array || !inputs?.[Symbol.iterator])
      throw new TypeError(`invalid inputs for ${quote(name)}: pass an array`);
    const list: unknown[] = [];
    for (const input of inputs) {
      if (list.length === MAX_NAMES)
        throw new Fail(
          "TOO_MANY_STEPS",
          `${quote(name)} has over ${MAX_NAMES} inputs: start a child for each group of them`,
        );
      list.push(input);
    }
    checkOptions(options);
    const names = await this.#starts.all({ call, fn, options }, list);
    return names.map((each) => this.#handle(each, fn, options));
  }

  async call<Out>(
    call: Call,
    fn: Fn<Out>,
    input: unknown,
    options: ChildOptions = {},
  ): Promise<Content<Out>> {
    checkOptions(options);
    const wait = create(SuspendSchema, { children: [call.name] });
    const answer = await this.#starts.one({ call, fn, options }, input, wait);
    const manual = flag("manual", options.manual);
    if (manual) this.#manual.add(call.name);
    if (answer) this.#learn((await this.run.wait(call, wait, manual, answer)).inputs);
    return await this.#result(call, call.name, fn);
  }

  async waitAll(call: Call, children: readonly Child[]): Promise<Content[]> {
    await this.#wait(call, this.namesOf(children), false);
    const results: Content[] = [];
    for (const child of children)
      results.push(await this.#result(call, child.name, this.#handles.get(child)!));
    return results;
  }

  /** Returns the name of one that has ended. */
  async first(call: Call, names: string[]): Promise<string> {
    if (names.length === 0) throw new Fail("INVALID_STEP", "waitAny has no children: pass at least one");
    const ended = (name: string) => this.#outcomes.has(name);
    if (!names.some(ended)) await this.#wait(call, names, true);
    return names.find(ended)!;
  }

  namesOf(children: readonly Child[]): string[] {
    if (Array.isArray(children) && children.every((child: Child) => this.#handles.has(child)))
      return children.map(({ name }: Child) => name);
    throw new Fail(
      "INVALID_STEP",
      "invalid children: pass an array of what start or startAll has resolved with",
    );
  }

  #handle<Out>(name: string, fn: Fn<Out>, { manual }: ChildOptions): Child<Out> {
    if (manual) this.#manual.add(name);
    const child = {
      id: this.#starts.idOf(name),
      name,
      result: () => this.run.enter("result", name, (call) => this.#result(call, name, fn)),
    };
    this.#handles.set(child, fn);
    return child;
  }

  async #wait(call: Call, names: string[], any: boolean): Promise<void> {
    const children = [...new Set(names)].filter((name) => !this.#outcomes.has(name));
    if (children.length === 0) return;
    const isManual = (name: string) => this.#manual.has(name);
    const manual = any ? children.every(isManual) : children.some(isManual);
    this.#learn((await this.run.wait(call, create(SuspendSchema, { children, any }), manual)).inputs);
  }

  async #result<Out>(call: Call, name: string, fn: Fn<Out>): Promise<Content<Out>> {
    if (!this.#outcomes.has(name)) await this.#wait(call, [name], false);
    const outcome = this.#outcomes.get(name)!;
    if (outcome.state !== TaskState.SUCCEEDED) throw new ChildFailed(outcome);
    const source = outcome.resultDownload
      ? await this.run.host.download!(outcome.resultDownload)
      : outcome.result;
    return Content.validate(new ChildResult(name, source, parserOf(fn)));
  }

  #learn(inputs: readonly Input[]): void {
    for (const input of inputs) if (input.name && input.state) this.#outcomes.set(input.name, input);
  }
}

class ChildResult<T> extends Content<T> {
  readonly #name: string;

  constructor(name: string, source: Source, parse?: (value: unknown) => T) {
    super(source, parse);
    this.#name = name;
  }

  override text(): string {
    return converting(this.#name, () => super.text());
  }

  override json(): T {
    return converting(this.#name, () => super.json());
  }
}
