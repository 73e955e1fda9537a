import { createHash } from "node:crypto";
import { messageOf } from "../causes.js";
import { Content, noResult, type Source, type Returning } from "../content.js";
import type { Reason } from "../errors.js";
import { TaskState as State } from "../gen/reparto/v1/task_pb.js";
import { schemaOf, valueOf } from "../schema.js";
import { Fail } from "./fail.js";
import { ofSdk } from "./failure-log.js";

/**
 * The outcome of a task that the handler's task has waited for. Reading an input that has a `failure` throws a
 * `Fail` with DEPENDENCY_FAILED, and `text` and `json` throw one with INVALID_PAYLOAD for unfit content.
 */
export class Input<T = unknown> extends Content<T> {
  /** The ID of that task. */
  readonly id: string;
  /** Without `after.always`, it is "succeeded". */
  readonly state: "succeeded" | "failed" | "cancelled" | "expired";
  /** Why it has no result. */
  readonly failure?: { reason: Reason; message: string };

  constructor(
    { taskId, state, failure }: Pick<Input, "failure"> & { taskId: string; state: State },
    result: Source,
  ) {
    super(result);
    this.id = taskId;
    this.state = String(State[state] ?? state).toLowerCase() as Input["state"];
    if (state !== State.SUCCEEDED)
      this.failure = { reason: failure?.reason ?? "", message: failure?.message ?? "" };
  }

  override bytes(): Uint8Array<ArrayBuffer> {
    this.#requireResult();
    return super.bytes();
  }

  override async *stream(): AsyncIterable<Uint8Array> {
    this.#requireResult();
    yield* super.stream();
  }

  override text(): string {
    return this.#decode(() => super.text());
  }

  /** With a typed function, the value has the type of its results, and its `output` checks it. */
  override json<Out = T>(fn?: Returning<Out>): Out {
    if (fn?.output === noResult && !this.failure) return undefined as Out;
    return this.#decode(() => (fn?.output ? fn.output(super.json()) : (super.json() as unknown as Out)));
  }

  /** Like `json`, for a function whose `output` may be an async schema. */
  async jsonAsync<Out>(fn: Returning<Out>): Promise<Out> {
    const schema = schemaOf(fn.output);
    if (!schema) return this.json(fn);
    try {
      return valueOf(schema, await schema["~standard"].validate(this.json()));
    } catch (cause) {
      throw this.#unfit(cause);
    }
  }

  #decode<V>(decode: () => V): V {
    try {
      return decode();
    } catch (cause) {
      throw this.#unfit(cause);
    }
  }

  #unfit(cause: unknown): Fail {
    if (cause instanceof Fail) return cause;
    return ofSdk(new Fail("INVALID_PAYLOAD", `the input ${this.id}: ${messageOf(cause)}`, { cause }));
  }

  #requireResult(): void {
    if (!this.failure) return;
    const message = `the input ${this.id} has no result: it is ${this.state}: ${this.failure.reason}`;
    throw new Fail("DEPENDENCY_FAILED", message);
  }
}

export function childId(parentId: string, name: string): string {
  const parent = parentId.replaceAll("@", ":");
  if (parent.length <= 64) return `${parent}:${name}`;
  return `${parent.slice(0, 31)}-${createHash("sha256").update(parentId).digest("hex").slice(0, 32)}:${name}`;
}
