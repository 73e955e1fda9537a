import { create } from "@bufbuild/protobuf";
import { quote } from "../../check.js";
import { split } from "../../client/batcher.js";
import { enqueueTask, payloadOf } from "../../client/convert.js";
import type { Returning } from "../../content.js";
import { flag } from "../../flag.js";
import type { EnqueueTask } from "../../gen/reparto/v1/task_pb.js";
import { ChildSchema, type Saved, type Suspend } from "../../gen/reparto/v1/worker_pb.js";
import { marked } from "../../json-string.js";
import { Fail } from "../fail.js";
import type { ChildOptions } from "./api.js";
import type { Call } from "./call.js";
import { converting, refusedCall } from "./errors.js";
import { digestOf, match, Swaps, type Swap } from "./matching.js";
import type { Run } from "./run.js";

export type Fn<Out = unknown> = string | Returning<Out>;

/** What a call wants to start. */
export interface Request {
  call: Call;
  fn: Fn;
  options: ChildOptions;
}

/** The input of a child. One that can't be encoded has the digest 0, and fails only if its child does not exist. */
interface Item {
  payload?: Uint8Array;
  error?: unknown;
  digest: bigint;
}

/** Starts the children of a run, and finds those that earlier passes have started. */
export class Starts {
  /** By name. A digest of 0 is unknown. */
  readonly #children = new Map<string, { id: string; digest: bigint }>();
  readonly #swaps = new Swaps();

  constructor(private readonly run: Run) {
    for (const { name, taskId, digest } of run.host.assigned.inputs)
      if (name) this.#children.set(name, { id: taskId, digest });
  }

  idOf(name: string): string {
    return this.#children.get(name)!.id;
  }

  /** Starts the child with the name of the call, unless it exists. Returns the answer, if it has sent anything. */
  one(request: Request, input: unknown, wait?: Suspend): Promise<Saved | undefined> {
    const { call } = request;
    const { name } = call;
    return this.run.names.use(call, "child", [name], async () => {
      const [item] = (await this.#itemsOf(request, [input], () => name)) as [Item];
      const exists = this.#children.has(name);
      this.#compare(name, item.digest);
      if (exists) return undefined;
      const answer = await this.#send(request, new Map([[name, item]]), wait);
      this.#compare(name, item.digest); // the balancer may have had the child already
      return answer;
    });
  }

  /** Starts the children of a list that don't exist. Returns the name of the child of each input. */
  all(request: Request, inputs: unknown[]): Promise<string[]> {
    const { call } = request;
    const nameAt = (index: number) => `${call.name}/${index}`;
    const usual = inputs.map((_, i) => nameAt(i));
    return this.run.names.use(call, "child", usual, async () => {
      const items = await this.#itemsOf(request, inputs, nameAt);
      const digests = items.map(({ digest }) => digest);
      for (let isSurprised = false; ; isSurprised = true) {
        const children = this.#digestsOf(nameAt, items.length);
        const { indexes, differs, moved, left } = match(digests, children);
        const names = indexes.map(nameAt);
        const fresh = new Map(
          names.flatMap((name, i) => (this.#children.has(name) ? [] : [[name, items[i]!]])),
        );
        // An item has got two children, or the list changes in each pass and would never be complete.
        const wanted = new Set(digests);
        const doubled = isSurprised && left.some((index) => children[index] && wanted.has(children[index]));
        const drifts = moved && fresh.size > 0 && children.length > 2 * items.length;
        if (doubled || drifts) throw reordered(call.name);
        if (differs !== undefined) this.#warn(names[differs]!);
        if (fresh.size > 0) await this.#send(request, fresh);
        if (![...fresh].some(([name, { digest }]) => this.#isOther(name, digest))) return names;
      }
    });
  }

  /** Sends new children. It stops after a part in which a name turns out to have other content. */
  async #send(request: Request, fresh: Map<string, Item>, wait?: Suspend): Promise<Saved | undefined> {
    const { call, fn, options } = request;
    const { span } = this.run.host;
    const names = new Map<EnqueueTask, string>();
    for (const [name, { payload, error }] of fresh) {
      if (!payload) throw error;
      const task = { ...marked(enqueueTask(fn, options), fn, payload), taskId: "", freshId: false, payload };
      if (task.manual && typeof fn !== "string")
        task.metadata = { "answer-format": "json", ...task.metadata };
      this.run.host.beforeSend?.(task);
      if (span) task.metadata = span.injectActive(task.metadata);
      names.set(task, name);
    }
    const onAbort = call.kind === "onAbort";
    const flags = {
      onAbort,
      detach: flag("detach", options.detach),
      omitResult: flag("omitResult", options.omitResult),
    };
    // A retry from any name removes the clean-ups, so theirs show nothing.
    await this.run.prepare(call, onAbort ? undefined : fresh.keys().next().value);
    let answer: Saved | undefined;
    for (const part of split([...names.keys()])) {
      const children = part.map((task) => create(ChildSchema, { name: names.get(task), task, ...flags }));
      answer = await this.run.save(children[0]!.name, { children, wait, waitHasTimeout: !!call.timer });
      for (const [i, { name }] of children.entries()) {
        const { taskId, error } = answer.children[i]!;
        if (error) throw refusedCall(name, error);
        this.#children.set(name, { id: taskId, digest: answer.digests[i] ?? 0n });
        this.run.names.stored.add(name);
      }
      if (children.some(({ name }) => this.#isOther(name, fresh.get(name)!.digest))) break;
    }
    return answer;
  }

  async #itemsOf({ call, fn }: Request, inputs: unknown[], nameAt: (i: number) => string): Promise<Item[]> {
    const items: Item[] = [];
    for (const [i, input] of inputs.entries()) {
      try {
        const data = converting(nameAt(i), () => payloadOf(fn, input));
        const payload = data instanceof Blob ? new Uint8Array(await data.arrayBuffer()) : data;
        items.push({ payload, digest: digestOf(typeof fn === "string" ? fn : fn.name, payload) });
      } catch (error) {
        items.push({ error, digest: 0n });
      }
    }
    this.run.host.observer?.passes(call, String(items.map(({ digest }) => digest).sort()));
    return items;
  }

  /** Returns the digests of the children of a list, also of those beyond its present length. */
  #digestsOf(nameAt: (index: number) => string, length: number): (bigint | undefined)[] {
    const digests: (bigint | undefined)[] = [];
    while (digests.length < length || this.#children.has(nameAt(digests.length)))
      digests.push(this.#children.get(nameAt(digests.length))?.digest);
    return digests;
  }

  /** Warns if the child of a single call has other content, and throws if that proves a swap. */
  #compare(name: string, digest: bigint): void {
    const swap = this.#swaps.note(name, digest, this.#children.get(name)?.digest);
    if (swap) throw swapped(swap);
    if (this.#isOther(name, digest)) this.#warn(name);
  }

  #isOther(name: string, digest: bigint): boolean {
    const known = this.#children.get(name)?.digest;
    return !!known && !!digest && known !== digest;
  }

  #warn(name: string): void {
    const message = `the child ${quote(name)} was started with another function or payload, which it keeps`;
    const harmless = "harmless if a deploy has changed the argument's type, as by a new field";
    this.run.warn("content", `${message}: ${harmless}; otherwise compute changing values inside a step`);
  }
}

function reordered(list: string): Fail {
  return new Fail(
    "CHILDREN_REORDERED",
    `the items of ${quote(list)} have come in another order, and not each can have a child of its own: ` +
      "compute the list inside a step, or sort it",
  );
}

function swapped({ name, owner }: Swap): Fail {
  return new Fail(
    "CHILDREN_REORDERED",
    `${quote(name)} now has the function and payload with which the child ${quote(owner)} was started: ` +
      "compute the list of the loop inside a step, or name each child after its item",
  );
}
