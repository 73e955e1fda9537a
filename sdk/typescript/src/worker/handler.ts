import type { Client } from "../client/client.js";
import { Content, type Data, type Source, type Returning } from "../content.js";
import { messageOf } from "../causes.js";
import { type Reason } from "../errors.js";
import type { AssignTask } from "../gen/reparto/v1/worker_pb.js";
import { withMark } from "../json-string.js";
import { describeMisfit } from "../misfit.js";
import { Fail } from "./fail.js";
import { ofSdk } from "./failure-log.js";
import { childId, type Input } from "./inputs.js";
import { asMisfit, ROLLBACK_ADVICE } from "./steps/misfits.js";

export { Fail, Retry, Snooze, type RetryOptions } from "./fail.js";

type Saves = Pick<AssignTask, "steps" | "inputs" | "journal">;

const NO_INPUTS: readonly Input[] = Object.freeze([]);

/**
 * Runs one task and returns its result. If it throws, the task fails with HANDLER_ERROR and is not
 * retried, unless it is a job; see {@link Fail} and {@link Retry}. A task whose worker is lost runs again, so a
 * handler may see the same task twice.
 */
export type Handler<In = unknown, Out = Data | void> = (
  task: Task<In>,
  context: Context,
) => Out | PromiseLike<Out>;

/**
 * A task and its payload. An uncaught error of `text` or `json` fails the task with INVALID_PAYLOAD. If earlier
 * attempts have saved something, a job or a function with `retryOn` is retried, which leaves time for a rollback.
 */
export class Task<T = unknown> extends Content<T> {
  readonly id: string;
  readonly function: string;
  /** Counts the assignments of this task, from 1. It also rises after a wait. */
  readonly attempt: number;
  /** Whether a failure now uses up `maxAttempts`, unless a new step or child has reset the count. */
  readonly lastAttempt: boolean;
  readonly metadata: Readonly<Record<string, string>>;
  /** The tenant, user or account that the task is for. Empty if it has none. */
  readonly key: string;
  /** 1 (urgent) to 5 (idle). */
  readonly priority: number;
  /**
   * The verified caller to whom the task belongs: a principal such as "shop", or one of its end users such as
   * "app/alice". Empty if the balancer identifies no callers.
   */
  readonly owner: string;
  /** When the task was stored. Absent if it is not. */
  readonly enqueuedAt: Date | undefined;
  /** The outcomes of the tasks that this one has waited for, in the order of its `after`. */
  readonly inputs: readonly Input[];
  /** Earlier attempts have saved something, so their code could read the payload. */
  readonly #hasSaves: boolean;

  /** @internal */
  constructor(
    assigned: {
      taskId: string;
      key?: string;
      priority?: number;
      lastAttempt?: boolean;
      owner?: string;
      enqueueTimeUs?: bigint;
    } & Pick<Task, "function" | "attempt" | "metadata"> &
      Partial<Saves>,
    payload: Source,
    parse?: (value: unknown) => T,
    inputs = NO_INPUTS,
  ) {
    super(payload, parse);
    this.id = assigned.taskId;
    this.function = assigned.function;
    this.attempt = assigned.attempt;
    this.lastAttempt = assigned.lastAttempt ?? false;
    this.metadata = withMark(assigned.metadata, "");
    this.key = assigned.key ?? "";
    this.priority = assigned.priority ?? 3;
    this.owner = assigned.owner ?? "";
    this.enqueuedAt = assigned.enqueueTimeUs
      ? new Date(Math.round(Number(assigned.enqueueTimeUs) / 1000))
      : undefined;
    this.inputs = inputs;
    this.#hasSaves = hasSaves(assigned);
  }

  /** Returns the JSON of each input, as results of that function. */
  results<Out>(fn: Returning<Out>): Out[] {
    return this.inputs.map((input) => input.json(fn));
  }

  /** Like `results`, for a function whose `output` may be an async schema. */
  resultsAsync<Out>(fn: Returning<Out>): Promise<Out[]> {
    return Promise.all(this.inputs.map((input) => input.jsonAsync(fn)));
  }

  /**
   * Returns an ID for a task that the handler enqueues; `name` has up to 48 characters. It is the same in every
   * attempt, so a second attempt joins the tasks of the first. It is `id`, with : in place of @, then : and
   * the name. Of an `id` above 64 characters it has the first 31, a hyphen and 32 digits of its SHA-256.
   */
  childId(name: string): string {
    return childId(this.id, name);
  }

  override text(): string {
    try {
      return super.text();
    } catch (cause) {
      throw this.#invalid(cause);
    }
  }

  override json(): T {
    try {
      return super.json();
    } catch (cause) {
      throw this.#invalid(cause);
    }
  }

  #invalid(cause: unknown): Fail {
    const error = ofSdk(new Fail("INVALID_PAYLOAD", messageOf(cause), { cause }));
    if (!this.#hasSaves) return error;
    return asMisfit(
      error,
      (task) =>
        `can't read the payload of task ${task}, which earlier attempts have begun: ${describeMisfit(cause)}: ` +
        `make the schema read the old value, or ${ROLLBACK_ADVICE}`,
    );
  }
}

/** An input with a name is a child or a clean-up, and one without is a dependency. */
function hasSaves({ steps, inputs, journal }: Partial<Saves>): boolean {
  return !!(steps?.length || journal?.length || inputs?.some(({ name }) => name));
}

/** The second argument of a handler. It may be destructured. */
export interface Context {
  /**
   * Aborts with a {@link Cancelled} when the result is no longer wanted. Pass it to `fetch` and the
   * like. Once a handler or its middleware has taken the signal, what it returns after the abort is no outcome: it may
   * be only a part of the work. A handler that never takes it occupies its slot until it returns, and its result counts.
   */
  readonly signal: AbortSignal;
  /** When the task or this attempt times out. */
  readonly deadline: Date;
  /**
   * Shows readers and operators how far the task is: 0 to 100 percent, and up to 1024 bytes of text. It may
   * be called often: at most five reports a second are sent, and always the last one.
   */
  readonly progress: (percent: number, message?: string) => void;
}

/** What a worker passes to its middleware. Handlers also get steps and children; see `TaskContext`. */
export interface WorkerContext extends Context {
  /**
   * A client with the worker's address and credentials, whose `close` does nothing. The worker's principal needs the right
   * to submit, and owns the tasks. A handler must not wait for them: once such handlers fill the slots, those
   * tasks never run. To wait for a task, make it a child with `start` or `call`.
   */
  readonly client: Client;
  /**
   * Sends a partial result of at most 16 KiB to the caller of `stream`, or to the readers of a stored task's output.
   * Await it: it waits while 256 KiB are not yet read or stored, and rejects with a {@link Cancelled} once the result
   * is no longer wanted. A task of `submit` has no output, so there it sends nothing, and the worker warns once for
   * each function.
   */
  readonly emit: (value: string | Uint8Array) => Promise<void>;
  /**
   * Adds lines to the task's log, and cuts them at 16 KiB. It never waits: while `emit` would, lines are dropped
   * and counted. It formats its arguments as `console.log` does. A submitted task has no log.
   */
  readonly log: (...values: unknown[]) => void;
  /** The handler was unwound for a wait. What it returns or throws now is no outcome. */
  readonly suspended?: boolean;
}

/** A {@link Handler} that may use a {@link WorkerContext}. */
export type WorkerHandler<In = unknown, Out = Data | void> = (
  task: Task<In>,
  context: WorkerContext,
) => Out | PromiseLike<Out>;

/** The reason of a handler's aborted signal. */
export class Cancelled extends Error {
  override name = "AbortError";

  /** `reason` is the balancer's, such as CLIENT_GONE or DEADLINE, or WORKER_STOPPING. */
  constructor(readonly reason: Reason | "WORKER_STOPPING") {
    super(`cancelled: ${reason}`);
  }
}
