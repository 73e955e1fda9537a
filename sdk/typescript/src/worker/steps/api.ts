// What a handler sees of steps and children.

import type { EnqueueOptions } from "../../client/options.js";
import type { Content, Data, TypedFunction } from "../../content.js";
import type { Check, StandardSchema } from "../../schema.js";
import type { Duration } from "../../time.js";
import type { Task, WorkerContext } from "../handler.js";

/** The type of a value that a step has saved: a Date, for example, is a string. */
export type Stored<T> = T extends { toJSON(): infer Json }
  ? Json
  : T extends string | number
    ? T
    : T extends ReadonlyMap<infer Key, infer Value>
      ? Map<Stored<Key>, Stored<Value>>
      : T extends ReadonlySet<infer Member>
        ? Set<Stored<Member>>
        : T extends object
          ? { [K in keyof T]: Stored<T[K]> }
          : T;

/** Checks a saved value, which an earlier version of the handler may have written. It may be an async schema. */
export type ValueSchema<T> = StandardSchema<T> | ((value: unknown) => T);

/** The options of `enqueue`. A child has its parent's key and priority unless they are set. */
export interface ChildOptions extends Omit<EnqueueOptions, "id" | "signal"> {
  /** The child continues after its parent has ended. Otherwise it is cancelled with PARENT_FINISHED. */
  detach?: boolean;
}

/** A task that a handler has started. */
export interface Child<Out = unknown> {
  readonly id: string;
  readonly name: string;
  /** Waits for the child. Rejects with `ChildFailed` unless it succeeds. */
  result(): Promise<Content<Out>>;
}

/**
 * The calls with which an enqueued task outlives its worker. After a wait or a crash the handler runs again from
 * the top, and each call returns what is saved under its name. So put all I/O and all changing values into steps.
 *
 * A wait frees the slot: once no step runs beside it, it rejects with `Suspended`. The task then waits even if the
 * handler catches that. The calls may run side by side. A replay gets their outcomes in the same order and with the
 * same errors, so a `catch` takes the same branch, and `Promise.race` has the same winner. To limit a wait, race it
 * with `sleep`: an ordinary timer ends with the attempt.
 *
 * A name has 1 to 128 bytes, and a task up to 10,000 names. A misuse rejects with a `Fail`, such as
 * STEP_NAME_REUSED, STEP_VALUE_INVALID or NOT_DURABLE, and a passing refusal such as QUEUE_FULL with a `Retry`.
 */
export interface Steps {
  /**
   * Calls `action` unless the name has a value, and saves what it returns as JSON, which here also keeps a Map, a Set,
   * a bigint and NaN. The action runs again if its worker dies before the value is stored.
   *
   * An error leaves the name free for another try. If the handler goes on after it, a replay throws a copy; declare
   * your classes in the worker's `errors`. If the handler passes it on, the next attempt calls the action again.
   */
  readonly step: {
    <T>(name: string, action: () => T): Promise<Stored<Awaited<T>>>;
    <T, Valid extends T = T>(name: string, action: () => unknown, schema: Check<T, Valid>): Promise<Valid>;
  };
  /** Saves a value as JSON, such as a cursor. A later call with that name replaces it. */
  readonly checkpoint: (name: string, value: unknown) => Promise<void>;
  /** Returns the value of a checkpoint or a step, or `undefined` if there is none. */
  readonly saved: <T = unknown, Valid extends T = T>(
    name: string,
    schema?: Check<T, Valid>,
  ) => Promise<Valid | undefined>;
  /** Waits for a time, which counts from the first call with that name. */
  readonly sleep: (name: string, duration: Duration) => Promise<void>;
  /**
   * Enqueues a child, or returns the one that has this name. Another input is only logged, unless the child's own
   * input has moved to another name: that fails with CHILDREN_REORDERED. The worker's principal needs the right to
   * submit it. Its payload does not use the blob store.
   */
  readonly start: <Read = Data, Out = unknown, In = Read>(
    name: string,
    fn: string | TypedFunction<Read, Out, In, unknown>,
    input: NoInfer<In>,
    options?: ChildOptions,
  ) => Promise<Child<Out>>;
  /**
   * Starts a child for each input, named `name/0`, `name/1` and so on. If a replay has the inputs in another order,
   * each still gets its own child.
   */
  readonly startAll: <Read = Data, Out = unknown, In = Read>(
    name: string,
    fn: string | TypedFunction<Read, Out, In, unknown>,
    inputs: Iterable<NoInfer<In>>,
    options?: ChildOptions,
  ) => Promise<Child<Out>[]>;
  /** Starts a child, and waits for its result. */
  readonly call: <Read = Data, Out = unknown, In = Read>(
    name: string,
    fn: string | TypedFunction<Read, Out, In, unknown>,
    input: NoInfer<In>,
    options?: ChildOptions,
  ) => Promise<Content<Out>>;
  /** Waits until all have ended. Returns their results in this order, or rejects with the first `ChildFailed`. */
  readonly waitAll: <const Children extends readonly Child[]>(
    children: Children,
  ) => Promise<{ -readonly [I in keyof Children]: Awaited<ReturnType<Children[I]["result"]>> }>;
  /** Returns a child that has ended in any way, and saves that choice as a step. The others continue. */
  readonly waitAny: <Children extends readonly Child[]>(
    name: string,
    children: Children,
  ) => Promise<Children[number]>;
}

/** All that a worker passes to its handlers. It may be destructured. */
export interface DurableContext extends WorkerContext, Steps {}

/** A handler that may use {@link Steps}. */
export type DurableHandler<In = unknown, Out = Data | void> = (
  task: Task<In>,
  context: DurableContext,
) => Out | PromiseLike<Out>;
