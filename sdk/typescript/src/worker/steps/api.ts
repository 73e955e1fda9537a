// What a handler sees of steps and children.

import type { EnqueueOptions } from "../../client/options.js";
import type { Content, Data, TypedFunction } from "../../content.js";
import type { Check, StandardSchema } from "../../schema.js";
import type { Duration } from "../../time.js";
import type { Task, WorkerContext } from "../handler.js";
import type { ErrorMatcher, HandlerOptions } from "../retries.js";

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

/**
 * Checks a saved value, which an earlier version of the handler may have written. It may be an async schema. If it
 * rejects what a step or a checkpoint has saved, the attempt fails with STEP_VALUE_INVALID, whatever the handler
 * catches, and a job is retried.
 */
export type ValueSchema<T> = StandardSchema<T> | ((value: unknown) => T);

/** The type of a value that has passed a schema, if there is one. */
type Checked<Schema, Otherwise> =
  ValueSchema<unknown> extends Schema
    ? Otherwise
    : Schema extends StandardSchema<infer Valid>
      ? Valid
      : Schema extends (value: unknown) => infer Parsed
        ? Awaited<Parsed>
        : Otherwise;

/** The options of `enqueue`. A child has its parent's key and priority unless they are set. */
export interface ChildOptions extends Omit<EnqueueOptions, "id" | "signal"> {
  /** The child continues after its parent has ended. Otherwise it is cancelled with PARENT_FINISHED. */
  detach?: boolean;
  /** The parent gets the child's state and failure, but an empty result, which then takes none of its room. */
  omitResult?: boolean;
}

/** The options of a clean-up, whose time to live begins when its parent ends. */
export type CleanUpOptions = Omit<ChildOptions, "detach" | "omitResult" | "after" | "manual">;

export interface TimeoutOptions {
  /**
   * Rejects the wait with `WaitTimeout` after this time, which counts from when the handler first had to wait.
   * Children continue. What has ended first wins, however late the handler looks. Default: none.
   */
  timeout?: Duration;
}

/** The tries of one step. They use none of the task's `maxAttempts`. */
export interface TryOptions {
  /**
   * How often the function is called until its error is passed on: 1 to 1,000. Default: 1. Each attempt of the task
   * has all tries.
   */
  attempts?: number;
  /**
   * The pauses between tries: the first one, or all as in the options of `Worker.task`. Each is twice the one before,
   * up to an hour. One above a second frees the slot. A `Retry` with `after` sets its own. Default: 1 s.
   */
  backoff?: Duration | HandlerOptions["backoff"];
  /**
   * Fails a try with `StepTimeout` after this time, and aborts its signal. A function that ignores the signal goes on
   * beside the next try, but can't emit or make calls. The time starts anew after a wait in the step. Default: none.
   */
  timeout?: Duration;
  /** The errors that get another try, beside `Retry` and `StepTimeout`. Default: all but a `Fail` and a `Snooze`. */
  retryOn?: ErrorMatcher | readonly ErrorMatcher[];
  /**
   * Once the handler has gone on after the step's failure, only an operator repeats the step. With `false`, each retry
   * of the task repeats it, also after a `Snooze`, and also if the failure was recorded earlier. Pass that if nothing
   * else does the step's work, as in a loop that collects errors. Default: the worker's `keepFailures`.
   */
  decision?: boolean;
}

export interface StepKeys {
  /**
   * Returns an idempotency key for the innermost step whose function runs: 32 hex digits. It stays the same across
   * crashes, tries and retries, and changes with `fromName` and for a new task with an old ID. It throws INVALID_STEP
   * outside a step.
   */
  readonly stepKey: () => string;
}

/** What the function of a step with options gets. */
export interface Try {
  /** Aborts when the try has timed out, or the task is cancelled. */
  readonly signal: AbortSignal;
  /** From 1. */
  readonly attempt: number;
}

/** What `Client.send` has sent. `text` and `json` throw a `Fail` with STEP_VALUE_INVALID for an unfit value. */
export interface Signal<T = unknown> extends Content<T> {
  readonly name: string;
  readonly id: string;
}

/** A task that a handler has started. */
export interface Child<Out = unknown> {
  readonly id: string;
  readonly name: string;
  /** Waits for the child. Rejects with `ChildFailed` unless it succeeds. */
  result(options?: TimeoutOptions): Promise<Content<Out>>;
}

/**
 * The calls with which an enqueued task outlives its worker. After a wait or a crash the handler runs again from
 * the top, and each call returns what is saved under its name. So put all I/O and all changing values into steps.
 *
 * A wait frees the slot: once no step runs beside it, it rejects with `Suspended`. The task then waits even if the
 * handler catches that. The calls may run side by side. A replay gets their outcomes in the same order and with the
 * same errors, so a `catch` takes the same branch, and `Promise.race` has the same winner. To limit a wait, pass
 * it a `timeout`: an ordinary timer ends with the attempt.
 *
 * A name has 1 to 128 bytes, and a task up to 10,000 names. A misuse rejects with a `Fail`, such as
 * STEP_NAME_REUSED, STEP_VALUE_INVALID or NOT_DURABLE, and a passing refusal such as QUEUE_FULL with a `Retry`.
 *
 * After a deploy, a child's result may not fit its type, or a name may be saved as another kind of call. If the handler
 * does not catch that `Fail`, a job or a function with `retryOn` is retried, which leaves time for a rollback.
 */
export interface Steps {
  /**
   * Calls `action` unless the name has a value, and saves what it returns as JSON, which here also keeps a Map, a Set,
   * a bigint and NaN. The action runs again if its worker dies before the value is stored.
   *
   * An error leaves the name free for another try. If the handler goes on after it, a replay throws a copy; declare
   * your classes in the worker's `errors`. A retry calls the action again only if the handler has begun nothing
   * since, or with `decision: false`.
   */
  readonly step: {
    <T>(name: string, action: () => T): Promise<Stored<Awaited<T>>>;
    <T, Valid extends T = T>(name: string, action: () => unknown, schema: Check<T, Valid>): Promise<Valid>;
  };
  /** Saves a value as JSON, such as a cursor. A later call with that name replaces it. A replay may write it later. */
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
    options?: ChildOptions & TimeoutOptions,
  ) => Promise<Content<Out>>;
  /** Waits until all have ended. Returns their results in this order, or rejects with the first `ChildFailed`. */
  readonly waitAll: <const Children extends readonly Child[]>(
    children: Children,
    options?: TimeoutOptions,
  ) => Promise<{ -readonly [I in keyof Children]: Awaited<ReturnType<Children[I]["result"]>> }>;
  /** Returns the child that has ended first, in any way, and saves that choice as a step. The others continue. */
  readonly waitAny: <Children extends readonly Child[]>(
    name: string,
    children: Children,
    options?: TimeoutOptions,
  ) => Promise<Children[number]>;
}

/** The method `step` of a context, with its options. */
type StepWithOptions<Current> = {
  <T>(name: string, action: () => T): Promise<Stored<Awaited<T>>>;
  <T, Valid extends T = T>(name: string, action: () => unknown, schema: Check<T, Valid>): Promise<Valid>;
  <T, Schema extends ValueSchema<unknown> = ValueSchema<unknown>>(
    name: string,
    action: (current: Current) => T,
    options: TryOptions & {
      /** Checks the saved value, and restores what JSON has changed, such as a Date. Default: none. */
      schema?: Schema;
    },
  ): Promise<Checked<Schema, Stored<Awaited<T>>>>;
};

/** {@link Steps} with tries, clean-ups and signals. They are apart, because programs implement `Steps` in tests. */
export interface RunSteps extends Steps {
  /** As in {@link Steps}. With options, the action may get several tries, and a schema is one of the options. */
  readonly step: StepWithOptions<Try>;
  /**
   * Registers a clean-up: a child that runs only if this task fails, is cancelled or expires. Call it before the step
   * that it undoes. Its handler has that outcome in `task.inputs`, and must accept that nothing was done.
   */
  readonly onAbort: <Read = Data, In = Read>(
    name: string,
    fn: string | TypedFunction<Read, unknown, In, unknown>,
    input: NoInfer<In>,
    options?: CleanUpOptions,
  ) => Promise<void>;
  /**
   * Takes the oldest unread signal with the name `signal`, or waits for one. Each call needs a `name` of its own.
   *
   * With a `schema`, the value must be JSON that fits. Otherwise the signal is taken all the same, and the call rejects
   * with STEP_VALUE_INVALID. A call that has lost a `Promise.race` to another call takes nothing until it is awaited.
   */
  readonly receive: <T = unknown, Valid extends T = T>(
    name: string,
    signal: string,
    options?: TimeoutOptions & { schema?: Check<T, Valid> },
  ) => Promise<Signal<Valid>>;
  /** Returns all unread signals, oldest first. Later senders get INBOX_CLOSED, so that no signal stays unread. */
  readonly closeInbox: (name: string) => Promise<Signal[]>;
}

/**
 * All that a worker passes to its handlers. It may be destructured.
 *
 * ## Steps
 *
 * A step's value is JSON, and may also have a `Map`, a `Set`, a `bigint` or `NaN`. A `Date` or an instance of a class
 * comes back as plain JSON, with one warning, unless a schema as the third argument restores it.
 *
 * A handler that you declare by itself has the type `TaskHandler`, and its context `TaskContext`. `RunHandler` and
 * `RunContext` lack `stepKey`; `DurableHandler` and `DurableContext` also lack signals, clean-ups and the options of
 * a step.
 *
 * To race a `receive` with other operations, pass them directly to `Promise.race`. A loser then takes nothing. The
 * SDK can't see a race against a timer, or one between async functions of your own, and there the loser still takes
 * its signal. A sleep above a minute in `Promise.all` or a race keeps its slot for 1 s, so that other branches reach
 * their next operation.
 */
export interface TaskContext extends RunContext, StepKeys {
  /** As in {@link RunSteps}. With options, the action also gets `stepKey`. */
  readonly step: StepWithOptions<Try & StepKeys>;
  /** As in {@link RunSteps}. With up to 100 names, it takes the oldest signal that has one of them; see its `name`. */
  readonly receive: <T = unknown, Valid extends T = T>(
    name: string,
    signal: string | readonly string[],
    options?: TimeoutOptions & {
      /** A value that does not fit is taken all the same, and the call rejects with STEP_VALUE_INVALID. */
      schema?: Check<T, Valid>;
    },
  ) => Promise<Signal<Valid>>;
  /**
   * Ends this pass, and starts the handler afresh under the same ID, with an input as for `enqueue`. The task forgets
   * its steps, checkpoints and other names, so pass on all that it needs. Its unread signals, its output and its
   * waiters stay. Its children and clean-ups end as after a success. Steps that still run finish first.
   *
   * It rejects with `Suspended`, or inside a step with INVALID_STEP. If the function's schema or the balancer refuses
   * the input, the attempt fails, and the task has forgotten nothing.
   */
  readonly beginAgain: (input?: unknown) => Promise<never>;
}

/** The part of a {@link TaskContext} without keys, lists of signals and `beginAgain`. */
export interface RunContext extends WorkerContext, RunSteps {}

/** The part of a {@link RunContext} without tries, clean-ups and signals. */
export interface DurableContext extends WorkerContext, Steps {}

/** A handler that needs only {@link Steps}. */
export type DurableHandler<In = unknown, Out = Data | void> = (
  task: Task<In>,
  context: DurableContext,
) => Out | PromiseLike<Out>;

/** A handler that may use {@link RunSteps}. */
export type RunHandler<In = unknown, Out = Data | void> = (
  task: Task<In>,
  context: RunContext,
) => Out | PromiseLike<Out>;

/** A handler that may use all of {@link TaskContext}. */
export type TaskHandler<In = unknown, Out = Data | void> = (
  task: Task<In>,
  context: TaskContext,
) => Out | PromiseLike<Out>;
