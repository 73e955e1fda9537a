import { backoff } from "../time.js";
import type { Ending } from "./session.js";

const LONGEST_MS = 10_000;
/** A session that has lasted this long resets the backoff. */
const STEADY_MS = 1000;

/** Computes the waits between sessions, as RECONNECTING in worker.proto prescribes. */
export class Redial {
  #failures = 0;
  #longest = LONGEST_MS;
  #reconnectWindow = 0;
  #claimWindow = 0;
  #brokeAt = -Infinity;

  /** With `runsTasks`, even the break of a short session must not outlast the reconnect window. */
  next({ ack, drained, lastedMs }: Ending, now: number, runsTasks: boolean): number {
    if (ack) {
      this.#longest = Math.min(Math.max(Number(ack.claimWindowMs) / 2 || LONGEST_MS, 100), LONGEST_MS);
      this.#reconnectWindow = Number(ack.reconnectWindowMs);
      this.#claimWindow = Number(ack.claimWindowMs);
    }
    if (ack && !drained && runsTasks) this.#brokeAt = now;
    if (drained || lastedMs >= STEADY_MS) this.#failures = 0;
    if (!drained && lastedMs >= STEADY_MS) {
      this.#brokeAt = now;
      return Math.random() * 200;
    }
    let wait = backoff(this.#failures++, this.#longest);
    if (runsTasks && now < this.#brokeAt + this.#claimWindow) wait = Math.min(wait, this.#claimWindow / 10);
    return now < this.#brokeAt + this.#reconnectWindow ? Math.min(wait, this.#reconnectWindow / 5) : wait;
  }
}
