// Gets one event for each failed task past the places at which Sentry's SDK drops events.

import { randomUUID } from "node:crypto";
import { currentOwner } from "./strays.js";
import { track } from "./under-way.js";

interface EventScope {
  getScopeData(): { fingerprint: string[] };
  setFingerprint(fingerprint: string[]): unknown;
  addEventProcessor(processor: <E extends { fingerprint?: string[] }>(event: E) => E): unknown;
}

interface Hint {
  mechanism: { type: string; handled: boolean };
  captureContext: <S extends EventScope>(scope: S) => S;
}

/** What is used of Sentry's SDK to send events. */
export interface Sender {
  captureException(error: unknown, hint: Hint): unknown;
  flush?(timeoutMs: number): PromiseLike<unknown>;
}

/** Sentry drops what exceeds 64 events on their way. The other half is for the rest of the program. */
const MAX_UNFLUSHED = 32;
const MAX_WAITING = 10_000;
const FLUSH_MS = 5000;

/** Sends the events of one process. */
export class Events {
  /** The errors that have an event of a task. Several tasks may fail with one object. */
  readonly #seen = new WeakSet();
  /** The captures for which Sentry has no room yet, the oldest first. */
  readonly #waiting: (() => void)[] = [];
  #unflushed = 0;

  constructor(private readonly sentry: Sender) {}

  /** Sends an event. `inScope` calls a function in the scope of the task, possibly later. */
  send(error: unknown, inScope: (action: () => void) => void): void {
    const capture = () => inScope(() => this.#capture(error));
    if (this.#unflushed >= MAX_UNFLUSHED) {
      if (this.#waiting.length < MAX_WAITING) this.#waiting.push(capture);
      return;
    }
    capture();
    if (++this.#unflushed === 1) track(this.#flush());
  }

  #capture(error: unknown): void {
    if (typeof error === "object" && error) {
      if (this.#seen.has(error)) Reflect.deleteProperty(error, "__sentry_captured__");
      this.#seen.add(error);
    }
    this.sentry.captureException(error, {
      mechanism: { type: "reparto", handled: false },
      captureContext: withoutDeduplication,
    });
  }

  /** Resolves when no event is left. */
  async #flush(): Promise<void> {
    while (this.#unflushed > 0) {
      const flushed = this.#unflushed;
      await Promise.allSettled([this.sentry.flush?.(FLUSH_MS)]);
      const next = this.#waiting.splice(0, flushed);
      this.#unflushed += next.length - flushed;
      for (const capture of next) capture();
    }
  }
}

/**
 * Sentry drops an event that has the error and the fingerprint of the one before. So the event gets a fingerprint of
 * its own, until the processors of its scope run. They run last, so Sentry groups it as usual.
 */
function withoutDeduplication<S extends EventScope>(scope: S): S {
  const unique = randomUUID();
  scope.setFingerprint([...scope.getScopeData().fingerprint, unique]);
  scope.addEventProcessor((event) => {
    const fingerprint = event.fingerprint?.filter((part) => part !== unique);
    return { ...event, fingerprint: fingerprint?.length ? fingerprint : undefined };
  });
  return scope;
}

/**
 * Keeps the exceptions of handlers from Sentry's own listener. It reports only the first exception of a process, so
 * it would miss a later one that is fatal. The worker reports these itself.
 */
export function keepStraysFromSentry(): void {
  for (const listener of process.listeners("uncaughtException")) {
    if (!("_errorHandler" in listener) || "skipsHandlers" in listener) continue;
    const outsideHandlers: NodeJS.UncaughtExceptionListener = (error, origin) => {
      if (!currentOwner()) listener(error, origin);
    };
    process.off("uncaughtException", listener);
    process.on(
      "uncaughtException",
      Object.assign(outsideHandlers, { _errorHandler: true, skipsHandlers: true }),
    );
  }
}
