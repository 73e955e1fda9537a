import { create } from "@bufbuild/protobuf";
import { quote } from "../../check.js";
import { parserOf } from "../../client/convert.js";
import { STEP } from "../../client/names.js";
import { Content, type Source } from "../../content.js";
import { flag } from "../../flag.js";
import { TaskState, type Input } from "../../gen/reparto/v1/task_pb.js";
import { SuspendSchema, type Suspend } from "../../gen/reparto/v1/worker_pb.js";
import { onlyNames } from "../../names.js";
import { Fail } from "../fail.js";
import type { Child, ChildOptions, CleanUpOptions, TimeoutOptions } from "./api.js";
import type { Call } from "./call.js";
import { ChildFailed, unfitValue, unreadable, WaitTimeout } from "./errors.js";
import { checkName, MAX_NAMES } from "./names.js";
import type { Run } from "./run.js";
import { Starts, type Fn } from "./starts.js";
import { checkTimeout, timerOf, type WaitOptions } from "./waits.js";

const without = (...names: string[]) =>
  Object.fromEntries(Object.entries(STEP).filter(([name]) => !names.includes(name)));

const NAMES = { ...without("id"), detach: true, omitResult: true };
const ADVICE = {
  id: "its ID derives from its name",
  timeout: "pass timeToLive or attemptTimeout, or a timeout to the wait for it",
  ttl: "did you mean timeToLive?",
};

const checkOptions = onlyNames<object>("a child", NAMES, ADVICE);
const checkCall = onlyNames<object>("a child", { ...NAMES, timeout: true }, ADVICE);
const checkCleanUp = onlyNames<object>("a clean-up", without("id", "after", "manual"), {
  ...ADVICE,
  timeout: "pass timeToLive or attemptTimeout",
  after: "it waits for its parent",
  detach: "it always outlives its parent",
});

type ChildWaitOptions = WaitOptions & { any?: boolean };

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

  async onAbort(call: Call, fn: Fn, input: unknown, options: CleanUpOptions = {}): Promise<void> {
    checkCleanUp(options);
    await this.#starts.one({ call, fn, options }, input);
  }

  async call<Out>(
    call: Call,
    fn: Fn<Out>,
    input: unknown,
    options: ChildOptions & TimeoutOptions = {},
  ): Promise<Content<Out>> {
    const { name } = call;
    checkCall(options);
    const timer = timerOf(call, options);
    const wait = create(SuspendSchema, { children: [name] });
    this.run.waits.contest.join(call, { request: wait, timer }, !this.run.names.stored.has(name));
    const answer = await this.#starts.one({ call, fn, options }, input, wait);
    if (flag("manual", options.manual)) this.#manual.add(name);
    try {
      await this.#wait(call, [name], { answer, timer });
    } catch (error) {
      if (error instanceof WaitTimeout) this.run.names.free(name); // the same call may wait again
      throw error;
    }
    return await this.#resultOf(name, fn);
  }

  async waitAll(call: Call, children: readonly Child[], options?: TimeoutOptions): Promise<Content[]> {
    checkTimeout(options);
    await this.#wait(call, this.namesOf(children), { timer: timerOf(call, options) });
    const results: Content[] = [];
    for (const child of children) results.push(await this.#resultOf(child.name, this.#handles.get(child)!));
    return results;
  }

  /** Returns the name of the one that has ended first. */
  async first(call: Call, names: string[], timer?: Suspend): Promise<string> {
    if (names.length === 0) throw new Fail("INVALID_STEP", "waitAny has no children: pass at least one");
    await this.#wait(call, names, { any: true, timer });
    return this.#deciding(names, true)!.name;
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
      result: (options?: TimeoutOptions) =>
        this.run.enter("result", name, (call) => this.#result(call, fn, options), options),
    };
    this.#handles.set(child, fn);
    return child;
  }

  /** Resolves in the turn of a wait, or rejects in that of its timeout. */
  async #wait(call: Call, names: string[], options: ChildWaitOptions): Promise<void> {
    if (names.length === 0) return;
    const { contest } = this.run.waits;
    const { any, timer } = options;
    const children = [...new Set(names)];
    contest.join(call, { request: create(SuspendSchema, { children, any }), timer });
    const late = await this.#lateChild(call, children, options);
    await contest.turn(call);
    if (late) throw new WaitTimeout(any ? call.name : late);
  }

  /** Gets the outcomes that end a wait. If its timeout has come first, it returns a child that was too late. */
  async #lateChild(call: Call, names: string[], options: ChildWaitOptions): Promise<string | undefined> {
    const { waits } = this.run;
    const { any, timer } = options;
    const children = names.filter((name) => !this.#outcomes.has(name));
    const request = create(SuspendSchema, { children, any });
    const known = any && this.#deciding(names, any);
    // An assignment lacks the failure of a child until a wait has returned it.
    const asks = children.length > 0 && (!known || isBefore(await waits.polls.endOf(request), known));
    if (asks) {
      const isManual = (name: string) => this.#manual.has(name);
      const manual = any ? children.every(isManual) : children.some(isManual);
      const { ready, inputs } = await waits.wait(call, request, { ...options, manual });
      if (!ready) return children[0];
      this.#learn(inputs);
    }
    const child = this.#deciding(names, any)!;
    if (!timer || !child.unseen) return undefined;
    const limit = this.run.names.ends.get(timer.sleepName) ?? (asks ? await waits.polls.endOf(timer) : 0n);
    return isBefore(limit, child) ? child.name : undefined;
  }

  /** Returns the known outcome that has come last, or with `any` first. */
  #deciding(names: string[], any = false): Input | undefined {
    let found: Input | undefined;
    for (const child of names.flatMap((name) => this.#outcomes.get(name) ?? []))
      if (!found || (any ? child.endUs < found.endUs : child.endUs > found.endUs)) found = child;
    return found;
  }

  async #result<Out>(call: Call, fn: Fn<Out>, options?: TimeoutOptions): Promise<Content<Out>> {
    checkTimeout(options);
    await this.#wait(call, [call.name], { timer: timerOf(call, options) });
    return await this.#resultOf(call.name, fn);
  }

  async #resultOf<Out>(name: string, fn: Fn<Out>): Promise<Content<Out>> {
    const outcome = this.#outcomes.get(name)!;
    if (outcome.state !== TaskState.SUCCEEDED) {
      this.run.failedChildren++;
      throw new ChildFailed(outcome);
    }
    const source = outcome.resultDownload
      ? await this.run.host.download!(outcome.resultDownload)
      : outcome.result;
    // No rollback repairs a person's answer.
    const errorOf = this.#manual.has(name) ? unfitValue : unreadable;
    return Content.validate(new ChildResult(source, parserOf(fn), (cause) => errorOf(name, cause)));
  }

  #learn(inputs: readonly Input[]): void {
    for (const input of inputs) if (input.name && input.state) this.#outcomes.set(input.name, input);
  }
}

/** An `end` of 0 has not come. */
function isBefore(end: bigint, child: Input): boolean {
  return end > 0n && end < child.endUs;
}

class ChildResult<T> extends Content<T> {
  readonly #errorOf: (cause: unknown) => Fail;

  constructor(source: Source, parse: ((value: unknown) => T) | undefined, errorOf: (cause: unknown) => Fail) {
    super(source, parse);
    this.#errorOf = errorOf;
  }

  override text(): string {
    return this.#decode(() => super.text());
  }

  override json(): T {
    return this.#decode(() => super.json());
  }

  #decode<V>(decode: () => V): V {
    try {
      return decode();
    } catch (cause) {
      throw cause instanceof Fail ? cause : this.#errorOf(cause);
    }
  }
}
