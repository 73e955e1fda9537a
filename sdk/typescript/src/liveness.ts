// What a client does when a balancer hangs: its connection stays open, and nothing comes back.

import { Code } from "@connectrpc/connect";
import { Scope } from "./abort.js";
import { fromCall } from "./errors.js";
import { after } from "./time.js";

/** How long a balancer may be silent before the client tries another way. */
export const PATIENCE_MS = 3000;
/** A balancer that has answered within this time counts as alive. */
export const FRESH_MS = 1000;
const LONGEST_PATIENCE_MS = 48_000;

/**
 * Asks the balancer for its health, and resolves with false if there is no answer in time. Later calls
 * then take another way, if there is one.
 */
export type Check = () => Promise<boolean>;

/** Returns the time that a request may take beyond the patience: a second for each MiB. */
export function transferMs(bytes: number): number {
  return (1000 * bytes) / (1 << 20);
}

/** Measures silences. From the third in a row, each may last twice as long: the balancer may only be slow. */
export class Patience {
  #silences = 0;

  constructor(private readonly check: Check) {}

  /** Calls `onSilent` unless the returned function is called in time. */
  wait(extraMs: number, onSilent: () => void): () => void {
    let cancelled = false;
    const ms = Math.min(PATIENCE_MS * 2 ** Math.max(this.#silences - 1, 0), LONGEST_PATIENCE_MS);
    const expire = async () => {
      // After a blocked event loop, this also gives the answer time to be read.
      await this.check();
      if (cancelled) return;
      this.#silences++;
      onSilent();
    };
    const cancelTimeout = after(ms + extraMs, () => void expire());
    return () => {
      cancelled = true;
      cancelTimeout();
    };
  }

  reset(): void {
    this.#silences = 0;
  }
}

/** A request that may arrive more than once. */
export interface Repeatable<T> {
  send(signal: AbortSignal): Promise<T>;
  /** Is awaited before each copy. If it throws, the copy is not sent. */
  beforeCopy?(signal: AbortSignal): Promise<void>;
  /** How long the answer may take beyond the patience. */
  extraMs?: number;
}

/**
 * Sends a request, and a copy whenever it has had no answer for the patience. The first answer wins. The
 * original stays open, since its balancer may only be slow; a copy is replaced by the next.
 */
export function hedge<T>(
  check: Check,
  request: Repeatable<T>,
  ...signals: (AbortSignal | undefined)[]
): Promise<T> {
  const original = new Scope(...signals);
  const patience = new Patience(check);
  let copy: Scope | undefined;
  let stopWaiting: () => void;
  return new Promise<T>((resolve, reject) => {
    const sendCopy = async () => {
      copy?.abort();
      copy?.release();
      const { signal } = (copy = new Scope(original.signal));
      stopWaiting = patience.wait(request.extraMs ?? 0, () => void sendCopy());
      try {
        await request.beforeCopy?.(signal);
      } catch {
        return; // the original may still be answered
      }
      if (signal.aborted) return;
      request.send(signal).then(resolve, (error) => {
        const passing = [Code.Unavailable, Code.ResourceExhausted].includes(fromCall(error).code);
        if (!passing && !signal.aborted) reject(error);
      });
    };
    stopWaiting = patience.wait(request.extraMs ?? 0, () => void sendCopy());
    request.send(original.signal).then(resolve, reject);
  }).finally(() => {
    stopWaiting();
    if (copy) original.abort();
    original.release();
  });
}
