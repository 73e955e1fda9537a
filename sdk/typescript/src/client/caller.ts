import { Code } from "@connectrpc/connect";
import { pause, Scope } from "../abort.js";
import { fateUnknown, fromCall, isBreak, neverRan, noConnection, NoVerdict } from "../errors.js";
import { backoff } from "../time.js";
import type { Settings } from "./options.js";

/** How long the balancer may take to answer, beyond the time that it was asked to wait. */
export const ANSWER_MS = 30_000;
const LONGEST_PAUSE_MS = 2000;

export interface Policy {
  taskId?: string;
  signal?: AbortSignal;
  /** How long to try after the first failure. Default: the connect timeout. */
  limitMs?: number;
  /** The call creates a task, and may or may not be repeated if the balancer could have received it. */
  creates?: "repeatable" | "once";
  /** The task outlives the call, so it may exist although a repeat was refused. */
  durable?: boolean;
}

/** Repeats calls while no balancer answers, and ends them when the client is closed. */
export class Caller {
  readonly #closed = new AbortController();
  #warnedAt = -Infinity;

  constructor(readonly settings: Settings) {}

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
  call<T>(
    policy: Policy,
    attempt: (options: { signal: AbortSignal; timeoutMs: number }) => Promise<T>,
  ): Promise<T> {
    return this.repeat(policy, () =>
      this.scoped(policy.signal, (signal) => attempt({ signal, timeoutMs: ANSWER_MS })),
    );
  }

  async repeat<T>(policy: Policy, attempt: () => Promise<T>): Promise<T> {
    const { taskId = "", signal, creates, limitMs = this.settings.connectTimeout } = policy;
    let giveUpAt: number | undefined;
    let mayExist = false;
    let renewed = false;
    for (let failures = 0; ; failures++) {
      this.throwIfEnded(signal);
      try {
        return await attempt();
      } catch (thrown) {
        this.throwIfEnded(signal);
        const error = fromCall(thrown, taskId);
        // A long wait may outlast its token, and the next attempt reads a new one.
        if (error.code === Code.Unauthenticated && limitMs === Infinity && !renewed) {
          renewed = true;
          continue;
        }
        if (!isTemporary(error) || (creates === "once" && !neverRan(error))) {
          const impossible = [Code.InvalidArgument, Code.AlreadyExists].includes(error.code);
          throw mayExist && policy.durable && !impossible ? fateUnknown(error, taskId) : error;
        }
        mayExist ||= !!creates && (isBreak(error) || !neverRan(error));
        const left = (giveUpAt ??= performance.now() + limitMs) - performance.now();
        if (mayExist && (creates === "once" || left <= 0)) throw fateUnknown(error, taskId);
        if (left <= 0) throw this.unreachable(error, taskId);
        await this.pauseAfter(error, failures, signal, left);
      }
    }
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
