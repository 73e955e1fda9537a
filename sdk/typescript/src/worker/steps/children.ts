import { create } from "@bufbuild/protobuf";
import { quote } from "../../check.js";
import { split } from "../../client/batcher.js";
import { enqueueTask, parserOf, payloadOf } from "../../client/convert.js";
import { STEP } from "../../client/names.js";
import { Content, type Source, type TypedFunction } from "../../content.js";
import { TaskState, type EnqueueTask, type Input } from "../../gen/reparto/v1/task_pb.js";
import { ChildSchema, SuspendSchema, type Saved, type Suspend } from "../../gen/reparto/v1/worker_pb.js";
import { onlyNames } from "../../names.js";
import { Fail } from "../fail.js";
import type { Child, ChildOptions } from "./api.js";
import { ChildFailed, converting, refused } from "./errors.js";
import { checkName, MAX_NAMES } from "./names.js";
import type { Run } from "./run.js";

type Fn<Out = unknown> = string | TypedFunction<unknown, Out>;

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
  /** By name, as the outcomes. */
  readonly #ids = new Map<string, string>();
  readonly #outcomes = new Map<string, Input>();
  /** The children that the handler has got, with their functions. */
  readonly #handles = new Map<Child, Fn>();

  constructor(private readonly run: Run) {
    this.#learn(run.host.assigned.inputs);
  }

  async start<Out>(
    name: string,
    fn: Fn<Out>,
    input: unknown,
    options: ChildOptions = {},
  ): Promise<Child<Out>> {
    await this.#start(fn, new Map([[name, input]]), options);
    return this.#handle(name, fn);
  }

  async startAll<Out>(
    name: string,
    fn: Fn<Out>,
    inputs: Iterable<unknown>,
    options: ChildOptions = {},
  ): Promise<Child<Out>[]> {
    checkName(name);
    if (typeof inputs !== "object" || inputs instanceof Uint8Array || !inputs?.[Symbol.iterator])
      throw new TypeError(`invalid inputs for ${quote(name)}: pass an array`);
    const named = new Map<string, unknown>();
    for (const input of inputs) {
      if (named.size === MAX_NAMES)
        throw new Fail(
          "TOO_MANY_STEPS",
          `${quote(name)} has over ${MAX_NAMES} inputs: start a child for each group of them`,
        );
      named.set(`${name}/${named.size}`, input);
    }
    await this.#start(fn, named, options);
    return Array.from(named.keys(), (each) => this.#handle(each, fn));
  }

  async call<Out>(
    name: string,
    fn: Fn<Out>,
    input: unknown,
    options: ChildOptions = {},
  ): Promise<Content<Out>> {
    const wait = create(SuspendSchema, { children: [name] });
    const answer = await this.#start(fn, new Map([[name, input]]), options, wait);
    if (answer) this.#learn((await this.run.wait(name, wait, answer)).inputs);
    return this.#result(name, fn);
  }

  async waitAll(children: readonly Child[]): Promise<Content[]> {
    await this.#wait(this.namesOf(children), false);
    const results: Content[] = [];
    for (const child of children) results.push(await this.#result(child.name, this.#handles.get(child)!));
    return results;
  }

  /** Returns the name of one that has ended. */
  async first(names: string[]): Promise<string> {
    if (names.length === 0) throw new Fail("INVALID_STEP", "waitAny has no children: pass at least one");
    const ended = (name: string) => this.#outcomes.has(name);
    if (!names.some(ended)) await this.#wait(names, true);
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

  /** Starts those that don't exist yet. Returns the last answer, if it has sent anything. */
  #start(
    fn: Fn,
    inputs: Map<string, unknown>,
    options: ChildOptions,
    wait?: Suspend,
  ): Promise<Saved | undefined> {
    checkOptions(options);
    return this.run.names.use("child", [...inputs.keys()], async () => {
      const fresh = new Map<EnqueueTask, string>();
      for (const [name, input] of inputs) {
        if (this.#ids.has(name)) continue;
        const task = { ...enqueueTask(fn, options), taskId: "", freshId: false };
        const payload = converting(name, () => payloadOf(fn, input));
        task.payload = payload instanceof Blob ? new Uint8Array(await payload.arrayBuffer()) : payload;
        this.run.host.beforeSend?.(task);
        fresh.set(task, name);
      }
      let answer: Saved | undefined;
      for (const part of split([...fresh.keys()])) {
        const children = part.map((task) =>
          create(ChildSchema, { name: fresh.get(task), task, detach: !!options.detach }),
        );
        answer = await this.run.save(children[0]!.name, { children, wait });
        for (const [i, { name }] of children.entries()) {
          const { taskId, error } = answer.children[i]!;
          if (error) throw refused(name, error);
          this.#ids.set(name, taskId);
        }
      }
      return answer;
    });
  }

  #handle<Out>(name: string, fn: Fn<Out>): Child<Out> {
    const child = {
      id: this.#ids.get(name)!,
      name,
      result: () => this.run.enter(() => this.#result(name, fn)),
    };
    this.#handles.set(child, fn);
    return child;
  }

  async #wait(names: string[], any: boolean): Promise<void> {
    const children = [...new Set(names)].filter((name) => !this.#outcomes.has(name));
    if (children.length === 0) return;
    this.#learn((await this.run.wait(children[0]!, create(SuspendSchema, { children, any }))).inputs);
  }

  async #result<Out>(name: string, fn: Fn<Out>): Promise<Content<Out>> {
    if (!this.#outcomes.has(name)) await this.#wait([name], false);
    const outcome = this.#outcomes.get(name)!;
    if (outcome.state !== TaskState.SUCCEEDED) throw new ChildFailed(outcome);
    const source = outcome.resultDownload
      ? await this.run.host.download!(outcome.resultDownload)
      : outcome.result;
    return Content.validate(new ChildResult(name, source, parserOf(fn)));
  }

  #learn(inputs: readonly Input[]): void {
    for (const input of inputs) {
      if (!input.name) continue;
      this.#ids.set(input.name, input.taskId);
      if (input.state) this.#outcomes.set(input.name, input);
    }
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
