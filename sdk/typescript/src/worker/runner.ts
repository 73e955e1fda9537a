import { randomUUID } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { Code } from "@connectrpc/connect";
import { pause } from "../abort.js";
import { RegisterSchema, type Ack, type Register } from "../gen/reparto/v1/worker_pb.js";
import { isTooOld } from "../release.js";
import type { Settings } from "./options.js";
import { serving } from "./elsewhere.js";
import type { Pool } from "./pool.js";
import { Redial } from "./redial.js";
import { Refusals } from "./refusals.js";
import { Session, type Ending, type SessionHooks } from "./session.js";
import { catchStrays } from "./strays.js";
import { dialerFor, heartbeatMs, type Dialer } from "./stream.js";
import type { Watchdog } from "./watchdog.js";

/** How long cancelled handlers get to end. */
const GRACE_MS = 1000;
/** How long a stopping worker without a drainTimeout dials only to deliver results. */
const DELIVERY_MS = 10_000;
const STOPPING_REDIAL_MS = 1000;
/** The pause between the questions to a balancer that is too old. */
const UPGRADE_MS = 2000;

function nameOf({ url, address }: Settings["endpoint"]): string {
  return address ? `${url} (${address})` : url;
}

/** Opens one session after another, until the worker has drained or reconnecting can't help. */
export class Runner {
  readonly #pool: Pool;
  readonly #watchdog: Watchdog;
  readonly #exclusive: string[];
  readonly #stopping = new AbortController();
  readonly #ended = new AbortController();
  readonly #redial = new Redial();
  readonly #refusals: Refusals;
  readonly #runId = randomUUID();
  #registrations = 0n;
  #session?: Session;
  /** Why the worker is not registered; undefined while it is. */
  #unreachable?: Error;
  /** The log says that the balancer is too old, and the worker has not registered since. */
  #awaitsUpgrade = false;
  /** The worker is registered at this moment. */
  connected = false;
  onRegistered = () => {};
  /** Surrounds each session. If it rejects before the session, that counts as a failure to connect. */
  aroundSession?: SessionHooks["around"];

  constructor(
    private readonly settings: Settings,
    { pool, watchdog, exclusive }: { pool: Pool; watchdog: Watchdog; exclusive: string[] },
    proven = false,
  ) {
    this.#refusals = new Refusals(proven);
    this.#pool = pool;
    pool.stopping = this.#stopping.signal;
    this.#watchdog = watchdog;
    this.#exclusive = exclusive;
  }

  get held(): number {
    return this.#pool.held;
  }

  /** Continues at another address. The old connection may have broken unnoticed. */
  move(address: string): void {
    this.settings.endpoint.address = address;
    this.#session?.abort("the balancer has a new address");
  }

  async run(): Promise<void> {
    const { endpoint, stallTimeout, logger } = this.settings;
    const dialer = await dialerFor(endpoint, stallTimeout);
    const advice = dialer.stallTimeout
      ? `After ${dialer.stallTimeout} ms (stallTimeout) the worker loses its tasks.`
      : "After three missed heartbeats the worker loses its tasks: set stallTimeout, and keep the SDK out of bundles.";
    const stopWatchdog = this.#watchdog.start(advice, logger);
    const stopCatching = this.settings.catchRejections ? catchStrays() : undefined;
    serving.set(this.#pool, this.settings.id);
    try {
      await this.#serve(dialer);
    } finally {
      serving.delete(this.#pool);
      await this.#endHandlers();
      this.#logUndelivered();
      await Promise.all([stopWatchdog(), dialer.close?.()]);
      stopCatching?.();
    }
  }

  /** `hint` ends the log line that says what the stop waits for. */
  drain(hint = ""): void {
    if (this.#stopping.signal.aborted || this.#ended.signal.aborted) return;
    this.#announceStop(hint);
    this.#stopping.abort();
    this.#session?.drain();
    if (this.settings.drainTimeout) void this.#limitDrain();
  }

  #announceStop(hint: string): void {
    const { unfinished, unfinishedFunctions, undelivered } = this.#pool;
    const awaited: string[] = [];
    if (unfinished > 0) awaited.push(`unfinished tasks: ${unfinished} (${unfinishedFunctions.join(", ")})`);
    if (undelivered > 0 && !this.connected) awaited.push(`undelivered results: ${undelivered}`);
    if (awaited.length === 0) return;
    const { logger, drainTimeout } = this.settings;
    const limit = drainTimeout ? `${drainTimeout} ms` : "none";
    logger.warn(`the worker is stopping, and waits for ${awaited.join("; ")}; drainTimeout: ${limit}${hint}`);
  }

  async #limitDrain(): Promise<void> {
    await pause(this.settings.drainTimeout, this.#ended.signal);
    this.#pool.stop();
    await pause(GRACE_MS, this.#ended.signal);
    this.#ended.abort();
    this.#session?.abort("drainTimeout has passed");
  }

  get #drained(): boolean {
    return this.#stopping.signal.aborted && this.#pool.held === 0;
  }

  async #serve(dialer: Dialer): Promise<void> {
    const stopping = this.#stopping.signal;
    let deliverBy = Infinity;
    while (!this.#drained) {
      if (this.#ended.signal.aborted) throw this.#unanswered("drainTimeout has passed");
      if (performance.now() > deliverBy) throw this.#unanswered("the balancer can't be reached");
      this.#session = new Session(this.settings.endpoint.url, this.#pool, {
        register: () => this.#register(),
        onAck: (ack) => this.#onAck(ack),
        around: this.aroundSession,
        onLeave: () => this.drain(),
      });
      if (stopping.aborted) this.#session.drain();
      const ending = await this.#session.run(dialer);
      this.connected = false;
      if (this.#drained || this.#ended.signal.aborted) continue;
      this.#unreachable = ending.error;
      const tooOld = isTooOld(ending.error);
      if (!tooOld && this.#refusals.isFinal(ending, performance.now())) throw ending.error;
      if (ending.error.code === Code.ResourceExhausted && !ending.error.reason && !ending.ack)
        this.#pool.shrinkClaims();
      const onlyDelivers = stopping.aborted && this.#pool.unfinished === 0 && !this.settings.drainTimeout;
      deliverBy =
        onlyDelivers && !ending.ack ? Math.min(deliverBy, performance.now() + DELIVERY_MS) : Infinity;
      await (tooOld ? this.#awaitUpgrade(ending) : this.#pauseAfter(ending));
    }
  }

  async #awaitUpgrade(ending: Ending): Promise<void> {
    const stopping = this.#stopping.signal;
    if (!this.#awaitsUpgrade) this.settings.logger.warn(ending.error.message);
    this.#awaitsUpgrade = true;
    // The next connection may reach a new balancer, in time to claim the tasks there.
    const redialMs = this.#pool.held > 0 ? this.#redial.next(ending, performance.now(), true) : Infinity;
    const ms = Math.min(redialMs, stopping.aborted ? STOPPING_REDIAL_MS : UPGRADE_MS);
    await pause(ms, stopping.aborted ? this.#ended.signal : stopping);
  }

  async #pauseAfter(ending: Ending): Promise<void> {
    const { logger, endpoint } = this.settings;
    const stopping = this.#stopping.signal;
    const wait = Math.min(
      this.#redial.next(ending, performance.now(), this.#pool.unfinished > 0),
      stopping.aborted ? STOPPING_REDIAL_MS : Infinity,
    );
    const ms = Math.ceil(wait + ending.reconnectAfterMs);
    const what = ending.ack ? "lost the connection" : "no connection";
    if (ending.drained) logger.info(`the balancer is stopping; reconnecting in ${ms} ms`);
    else logger.warn(`${what} to ${nameOf(endpoint)}: ${ending.error.message}; retrying in ${ms} ms`);
    await pause(ms, stopping.aborted ? this.#ended.signal : stopping);
  }

  #register(): Register {
    const { id, capacity, labels, build, maxPayload, logger } = this.settings;
    const running = this.#pool.claims();
    const omitted = this.#pool.held - running.length;
    if (omitted > 0) logger.warn(`${omitted} tasks don't fit into the registration and count as lost`);
    return create(RegisterSchema, {
      workerId: id,
      runId: this.#runId,
      attempt: ++this.#registrations,
      functions: this.#watchdog.names,
      exclusiveFunctions: this.#exclusive,
      // A stopping worker asks for no new tasks.
      slots: this.#stopping.signal.aborted
        ? running.filter((claim) => !claim.finished).length || 1
        : capacity,
      labels,
      build,
      running,
      blobs: true,
      notes: true,
      saves: true,
      pages: true,
      repeats: true,
      stopsElsewhere: true,
      heartbeats: true,
      noPrefetch: capacity === this.settings.slots,
      maxPayloadBytes: maxPayload,
      maxBlobBytes: maxPayload,
    });
  }

  #onAck(ack: Ack): void {
    const { id, endpoint, logger } = this.settings;
    this.connected = true;
    this.#unreachable = undefined;
    this.#awaitsUpgrade = false;
    this.onRegistered();
    this.#watchdog.heartbeatMs = heartbeatMs(ack);
    logger.info(`worker ${id} is registered at ${nameOf(endpoint)} for ${this.#watchdog.names.join(", ")}`);
  }

  #unanswered(why: string): Error {
    const { held, unfinished } = this.#pool;
    return new Error(
      `worker ${this.settings.id} left ${held} tasks unanswered, ${unfinished} still running: ${why}`,
    );
  }

  #logUndelivered(): void {
    const { id, endpoint, logger } = this.settings;
    const count = this.#pool.undelivered;
    if (count === 0) return;
    const why = this.#unreachable
      ? `no connection to ${nameOf(endpoint)}: ${this.#unreachable.message}`
      : "the balancer has not acknowledged them in time";
    logger.warn(
      `worker ${id} ends: the results of ${count} finished tasks were not delivered, so these may run again: ${why}`,
    );
  }

  /** Cancels the handlers that a final error has left, and gives them time to clean up. */
  async #endHandlers(): Promise<void> {
    this.#pool.stop();
    this.#pool.onChange = () => {
      if (this.#pool.unfinished === 0) this.#ended.abort();
    };
    if (this.#pool.unfinished > 0) await pause(this.settings.drainTimeout || GRACE_MS, this.#ended.signal);
    this.#ended.abort();
  }
}
