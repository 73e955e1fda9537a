/**
 * Decides whether a session may start a handler. The balancer can give a worker up two heartbeats after the last
 * frame that the worker has read. Then the end of the stream follows directly on the frames that wait unread, so
 * after such a silence a session starts nothing until the balancer returns a probe, or the session has lasted for
 * another heartbeat.
 */
export class Contact {
  // Two clocks, because the monotonic one stops while a machine is suspended.
  #heardAt = performance.now();
  #heardOnWall = Date.now();
  #doubtUntil?: number;
  #gaps = 0;

  /** A frame has arrived, which another thread may have read `lagMs` ago. After a silence, returns a probe to send. */
  note(heartbeatMs: number, lagMs = 0): bigint | undefined {
    const readAt = performance.now() - lagMs;
    const endsGap = this.#silenceMs - lagMs >= 2 * heartbeatMs;
    if (endsGap) this.#doubtUntil = readAt + heartbeatMs;
    else if (readAt >= (this.#doubtUntil ?? 0)) this.#doubtUntil = undefined;
    this.#heardAt = readAt;
    this.#heardOnWall = Date.now() - lagMs;
    return endsGap ? BigInt(++this.#gaps) : undefined;
  }

  /** Call it after the cancellations of the probe's frame are handled. */
  returned(probe: bigint): void {
    if (probe === BigInt(this.#gaps)) this.#doubtUntil = undefined;
  }

  isSure(heartbeatMs: number): boolean {
    return this.#doubtUntil === undefined && this.#silenceMs < 2 * heartbeatMs;
  }

  get #silenceMs(): number {
    return Math.max(performance.now() - this.#heardAt, Date.now() - this.#heardOnWall);
  }
}
