import { Code, createClient, type Client, type Transport } from "@connectrpc/connect";
import { pause, Scope } from "../abort.js";
import { fateUnknown, fromCall, isBreak, neverRan, noConnection, NoVerdict } from "../errors.js";
import { TaskService, type EnqueueTask, type SubmitRequest } from "../gen/reparto/v1/task_pb.js";
import { hedge, transferMs, type Check } from "../liveness.js";
import { backoff } from "../time.js";
import type { Settings } from "./options.js";
import { ReleaseCheck } from "./release-check.js";

/** How long the balancer may take to answer, beyond the time that it was asked to wait. */
export const ANSWER_MS = 30_000;
const LONGEST_PAUSE_MS = 2000;
/** How long STORE_UNAVAILABLE is repeated. The shipped proxies need 2 s to notice that a balancer's store fails. */
const STORE_PATIENCE_MS = 3000;
const STORE_PAUSE_MS = 400;

export interface Policy {
  taskId?: string;
  signal?: AbortSignal;
  /** The task that the call sends. */
  task?: SubmitRequest | EnqueueTask;
  /** How long to try after the first failure, instead of the connect timeout. */
  limitMs?: number;
  /** When the task's time limit passes, by `performance.now`. That ends the tries too. */
  deadline?: number;
  /** The request must not be on its way twice. */
  single?: boolean;
  /** The call creates a task, and may or may not be repeated if the balancer could have received it. */
  creates?: "repeatable" | "once";
  /** The task outlives the call, so it may exist although a repeat was refused. */
  durable?: boolean;
  /** Set by an attempt: a copy was sent, so a refusal does not prove that there is no task. */
  copied?: boolean;
}

type Send<T> = (options: { signal: AbortSignal; timeoutMs: number }) => Promise<T>;

/** Repeats calls while no balancer answers, and ends them when the client is closed. */
export class Caller {
  readonly tasks: Client<typeof TaskService>;
  readonly release: ReleaseCheck;
  /** Called when a balancer has answered STORE_UNAVAILABLE or DRAINING, and another one may not. */
  onRefused = () => {};
  readonly #closed = new AbortController();
  #warnedAt = -Infinity;
  #drainingAt = -Infinity;

  /** `fetch` has no say in its connections, so its client has no `check`. */
  constructor(
    readonly settings: Settings,
    readonly transport: Transport,
    readonly check: Check = async () => true,
  ) {
    this.tasks = createClient(TaskService, transport);
    this.release = new ReleaseCheck(settings.url, transport, (signal, send) =>
      hedge(check, { send: (signal) => send({ signal, timeoutMs: ANSWER_MS }) }, signal, this.closed),
    );
  }

  get closed(): AbortSignal {
    return this.#closed.signal;
  }

  close(): void {
    this.#closed.abort(new NoVerdict(Code.Canceled, "CLIENT_CLOSED", "the client was closed"));
  }

  throwIfEnded(signal: AbortSignal | undefined): void {
    signal?.throwIfAborted();
    this.closed.throwIfAborted();
  }

  /** Runs `action` with a signal that also aborts when the client is closed. */
  async scoped<T>(signal: AbortSignal | undefined, action: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const scope = new Scope(signal, this.closed);
    try {
      return await action(scope.signal);
    } finally {
      scope.release();
    }
  }

  /** Like `repeat`, for an attempt that is a request of its own. */
  call<T>(policy: Policy, send: Send<T>): Promise<T> {
    return this.repeat(policy, () => this.attempt(policy, 0, send));
  }

  /** Makes one try of a request that asks the balancer to wait for `waitMs`. */
  async attempt<T>(policy: Policy, waitMs: number, send: Send<T>): Promise<T> {
    const { task, signal } = policy;
    if (!this.release.passed) await this.requireRelease(policy);
    const request = {
      send: (signal: AbortSignal) => send({ signal, timeoutMs: ANSWER_MS }),
      extraMs: waitMs + transferMs(task?.payload.length ?? 0),
      beforeCopy: async (signal: AbortSignal) => {
        await this.release.require(signal);
        if (task && "freshId" in task) task.freshId = false;
      },
    };
    return policy.single
      ? this.scoped(signal, request.send)
      : hedge(this.check, request, signal, this.closed);
  }

  /** Like `release.require`, within the time limit of a task. */
  async requireRelease({ signal, deadline = Infinity }: Policy): Promise<void> {
    if (deadline === Infinity) return await this.release.require(signal);
    const scope = new Scope(signal);
    const cancelTimeout = this.settings.after(Math.max(deadline - performance.now(), 1), () =>
      scope.abort(noConnection("it does not answer")),
    );
    try {
      await this.release.require(scope.signal);
    } finally {
      cancelTimeout();
      scope.release();
    }
  }

  async repeat<T>(policy: Policy, attempt: () => Promise<T>): Promise<T> {
    const { taskId = "", signal, creates, limitMs, deadline = Infinity } = policy;
    let failedAt: number | undefined;
    let mayExist = false;
    let renewed = false;
    let storeUntil: number | undefined;
    for (let failures = 0; ; failures++) {
      this.throwIfEnded(signal);
      try {
        return await attempt();
      } catch (thrown) {
        this.throwIfEnded(signal);
        const error = fromCall(thrown, taskId);
        failedAt ??= performance.now();
        mayExist ||= !!creates && !!policy.copied;
        this.note(error);
        // A long wait may outlast its token, and the next attempt reads a new one.
        if (error.code === Code.Unauthenticated && limitMs === Infinity && !renewed) {
          renewed = true;
          continue;
        }
        const storeFailed = isStoreFailure(error);
        if (storeFailed && creates !== "once") {
          const patience = Math.min(STORE_PATIENCE_MS, this.settings.connectTimeout);
          storeUntil ??= Math.min(performance.now() + patience, deadline);
          if (performance.now() < storeUntil) {
            await pause(backoff(failures, STORE_PAUSE_MS), signal, this.closed);
            continue;
          }
        }
        // A write that has failed may yet take effect.
        mayExist ||= !!policy.durable && storeUntil !== undefined && !storeFailed;
        const passes = isTemporary(error) || (storeFailed && limitMs === Infinity);
        if (!passes || (creates === "once" && !neverRan(error))) {
          const impossible = [Code.InvalidArgument, Code.AlreadyExists].includes(error.code);
          throw mayExist && policy.durable && !impossible ? fateUnknown(error, taskId) : error;
        }
        mayExist ||= !!creates && (isBreak(error) || !neverRan(error));
        const left =
          Math.min(failedAt + (limitMs ?? this.connectTimeout(failedAt)), deadline) - performance.now();
        if (mayExist && (creates === "once" || left <= 0)) throw fateUnknown(error, taskId);
        if (left <= 0) throw this.unreachable(error, taskId);
        await this.pauseAfter(error, failures, signal, left);
      }
    }
  }

  /** Learns from an error of any call or stream. */
  note(error: NoVerdict): void {
    if (error.reason === "DRAINING") this.#drainingAt = performance.now();
    if (isStoreFailure(error) || error.reason === "DRAINING") this.onRefused();
    if (isTemporary(error)) this.release.forget();
  }

  /** Returns how long a call may try that has had no balancer since that time. */
  connectTimeout(since: number): number {
    const { connectTimeout, restartTimeout } = this.settings;
    // Another call may have been refused on its behalf, just before.
    return this.#drainingAt > since - LONGEST_PAUSE_MS ? restartTimeout : connectTimeout;
  }

  unreachable(cause: Error, taskId: string): NoVerdict {
    return noConnection(`no connection to ${this.settings.url}: ${cause.message}`, {
      taskId,
      cause,
      retryAfter: 1000,
    });
  }

  /** Waits before the next attempt. All calls together log at most one warning in 10 s. */
  pauseAfter(error: NoVerdict, failures: number, signal?: AbortSignal, longest = Infinity): Promise<void> {
    this.note(error);
    if (failures > 0 && performance.now() - this.#warnedAt > 10_000) {
      this.#warnedAt = performance.now();
      this.settings.logger.warn(`no answer from ${this.settings.url}: ${error.message}; trying again`);
    }
    const ms = Math.max(backoff(failures, LONGEST_PAUSE_MS), error.retryAfter);
    return pause(Math.min(ms, longest), signal, this.closed);
  }
}

/** Reports whether the error is about the way to a balancer, and not about the request. */
export function isTemporary(error: NoVerdict): boolean {
  return isBreak(error) || ["NO_CONNECTION", "DRAINING", "ISSUER_UNREACHABLE"].includes(error.reason);
}

/** Reports whether the balancer can't use its store. A wait or a watch outlasts that. */
export function isStoreFailure({ reason }: NoVerdict): boolean {
  return reason === "STORE_UNAVAILABLE";
}

/** Allows for a slow network, and for a blob store that joins the parts of an upload. */
export function answerMs({ payload, payloadRef }: EnqueueTask): number {
  return ANSWER_MS + (payloadRef ? 120_000 : Math.ceil(payload.length / 16));
}
