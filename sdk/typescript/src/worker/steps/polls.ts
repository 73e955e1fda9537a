// Asks when waits have ended, without waiting; see ORDER in worker.proto.

import { abortable } from "../../abort.js";
import type { Suspend } from "../../gen/reparto/v1/worker_pb.js";
import { after, pause } from "../../real-time.js";
import type { Wait } from "./activity.js";
import type { RunHost } from "./host.js";
import { MAX_NAMES } from "./names.js";

const INTERVAL_MS = 400;

/** A wait, and its timeout if it has one. */
export type Question = Pick<Wait, "request" | "timer">;

export function countNames({ children, signals }: Suspend): number {
  return children.length + signals.length || 1;
}

/** The polls of a run. */
export class Polls {
  readonly #watched = new Set<Wait>();
  #cancelTick?: () => void;
  #isTicking = false;

  constructor(private readonly run: { readonly host: RunHost; readonly closed: AbortSignal }) {}

  /** Resolves with the end of each, or 0 if it is not over; with nothing if the balancer can't tell. */
  async ends(questions: readonly Question[]): Promise<bigint[] | undefined> {
    const ends: bigint[] = [];
    for (const poll of batchesOf(questions)) {
      const answers = await this.#send(poll);
      if (answers.length === 0) return undefined;
      ends.push(...answers);
    }
    let next = 0;
    return questions.map(({ timer }) => earlierOf(ends[next++]!, timer ? ends[next++]! : 0n));
  }

  /** Resolves with 0 if the wait is not over, or if the balancer can't tell. */
  async endOf(request: Suspend): Promise<bigint> {
    return (await this.ends([{ request }]))?.[0] ?? 0n;
  }

  /** Wakes the call of a wait soon after that has ended, until `unwatch`. One poll serves all waits. */
  watch(wait: Wait): void {
    this.#watched.add(wait);
    this.#cancelTick ??= after(INTERVAL_MS, () => void this.#tick());
  }

  unwatch(wait: Wait): void {
    this.#watched.delete(wait);
    if (this.#watched.size > 0) return;
    this.#cancelTick?.();
    this.#cancelTick = undefined;
  }

  async #tick(): Promise<void> {
    this.#cancelTick = after(INTERVAL_MS, () => void this.#tick());
    if (this.#isTicking) return;
    this.#isTicking = true;
    const waits = [...this.#watched];
    const ends = await this.ends(waits);
    this.#isTicking = false;
    for (const [i, { call }] of waits.entries()) if (ends?.[i]) call.wake?.();
  }

  async #send(poll: Suspend[]): Promise<bigint[]> {
    const { host, closed } = this.run;
    while (!closed.aborted) {
      const answer = await abortable(host.save({ poll }), host.signal).catch(() => undefined);
      const retryAfterMs = answer?.error?.retryAfterMs;
      if (!retryAfterMs) return answer?.endUs ?? [];
      await pause(Number(retryAfterMs), closed);
    }
    return [];
  }
}

/** Returns the earlier of two ends, where 0 is none. */
export function earlierOf(a: bigint, b: bigint): bigint {
  return a && (!b || a < b) ? a : b;
}

function batchesOf(questions: readonly Question[]): Suspend[][] {
  const batches: Suspend[][] = [];
  let room = 0;
  for (const wait of questions.flatMap(({ request, timer }) => (timer ? [request, timer] : request))) {
    if (countNames(wait) > room) {
      batches.push([]);
      room = MAX_NAMES;
    }
    room -= countNames(wait);
    batches.at(-1)!.push(wait);
  }
  return batches;
}
