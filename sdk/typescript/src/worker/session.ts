import { create } from "@bufbuild/protobuf";
import { fromCall, type NoVerdict } from "../errors.js";
import {
  DrainSchema,
  HeartbeatSchema,
  WorkRequestSchema,
  type Ack,
  type CancelTask,
  type Drain,
  type Register,
  type TaskResult,
  type WorkRequest,
  type WorkResponse,
} from "../gen/reparto/v1/worker_pb.js";
import { Outbox } from "../grpc/outbox.js";
import { requireRelease } from "../release.js";
import { after } from "../time.js";
import { Contact } from "./contact.js";
import { cancelElsewhere } from "./elsewhere.js";
import type { Pool } from "./pool.js";
import { hasContent } from "./steps/saves.js";
import { heartbeatMs, type Dialer } from "./stream.js";

const REGISTER_MS = 10_000;
const CLOSE_MS = 5000;
// Silence is counted in ticks and not in time: after a blocked event loop, frames may wait unread.
const TICKS_PER_HEARTBEAT = 4;
const SILENT_TICKS = 3 * TICKS_PER_HEARTBEAT;
const SILENT =
  "the balancer has missed three heartbeats; for large payloads on a slow link, raise its --heartbeat";

export interface SessionHooks {
  around?: (work: () => Promise<void>, signal: AbortSignal) => Promise<void>;
  register(): Register;
  onAck(ack: Ack): void;
  /** An operator has asked the worker to stop. */
  onLeave(): void;
}

export interface Ending {
  error: NoVerdict;
  /** Absent if the balancer never accepted the session. */
  ack?: Ack;
  /** Everything was answered, and this side closed the stream. */
  drained: boolean;
  lastedMs: number;
  reconnectAfterMs: number;
}

/** One Work stream, from the registration to its end. */
export class Session {
  readonly #outbox = new Outbox(() => this.#nextFrame());
  readonly #ended = new AbortController();
  readonly #stoppedElsewhere: TaskResult[] = [];
  #phase: "connecting" | "registering" | "working" = "connecting";
  #contact = new Contact();
  #ack?: Ack;
  #ackedAt = Infinity;
  #drainDue = false;
  #probeDue?: bigint;
  #balancerDrain?: Drain;
  #sentAt = 0;
  #ticksSinceReceived = 0;
  #ticker?: NodeJS.Timeout;
  #cancelTimeout?: () => void;

  constructor(
    private readonly url: string,
    private readonly pool: Pool,
    private readonly hooks: SessionHooks,
  ) {}

  /** Works until the stream ends. Never rejects. */
  async run(dialer: Dialer): Promise<Ending> {
    const { signal } = this.#ended;
    let error: unknown = new Error("the balancer ended the stream");
    this.pool.onChange = () => this.#outbox.wake();
    this.#cancelTimeout = after(REGISTER_MS, () => this.abort(`not registered after ${REGISTER_MS} ms`));
    const work = async () => {
      for await (const frame of dialer.work(this.#outbox, signal)) this.#receive(frame, dialer.lagMs);
    };
    try {
      await (this.hooks.around?.(work, signal) ?? work());
    } catch (thrown) {
      error = signal.reason ?? thrown;
    }
    const drained = this.#outbox.closed;
    this.#outbox.close();
    this.pool.endSession();
    this.#cancelTimeout();
    clearInterval(this.#ticker);
    return {
      error: fromCall(error),
      ack: this.#ack,
      drained,
      lastedMs: Math.max(performance.now() - this.#ackedAt, 0),
      reconnectAfterMs: Math.min(Number(this.#balancerDrain?.reconnectAfterMs ?? 0), 3_600_000),
    };
  }

  /** Asks the balancer to assign no more tasks. The session ends when all are answered. */
  drain(): void {
    if (this.#phase === "connecting" && this.pool.held === 0) return this.abort("the worker is stopping");
    this.#drainDue = true;
    this.#outbox.wake();
  }

  abort(why: string): void {
    this.#ended.abort(new Error(why));
  }

  #receive(frame: WorkResponse, lagMs?: number): void {
    // A proxy may have hidden GetServerInfo.
    if (this.#phase !== "working" && frame.ack) requireRelease(this.url, frame.ack.features);
    this.#ticksSinceReceived = 0;
    this.pool.acknowledge(frame.ackedTokens);
    this.pool.acknowledgeOutput(frame.outputAcks);
    if (this.#phase !== "working") this.#begin(frame.ack);
    this.#probeDue = this.#contact.note(heartbeatMs(this.#ack!), lagMs) ?? this.#probeDue;
    this.pool.add(frame.assignTasks);
    for (const cancel of frame.cancelTasks) {
      if (cancel.elsewhere) void this.#cancelElsewhere(cancel);
      else this.pool.cancel(cancel.token, cancel.reason);
    }
    for (const saved of frame.saved) this.pool.saves.answer(saved);
    this.#balancerDrain = frame.drain ?? this.#balancerDrain;
    if (frame.drain?.leave) this.hooks.onLeave();
    if (frame.heartbeat) this.#contact.returned(frame.heartbeat.probe);
    if (this.#balancerDrain || this.#probeDue) this.#outbox.wake();
    this.pool.start();
  }

  async #cancelElsewhere(cancel: CancelTask): Promise<void> {
    this.#stoppedElsewhere.push(await cancelElsewhere(this.pool, cancel));
    this.#outbox.wake();
  }

  #begin(ack: Ack | undefined): void {
    if (!ack) throw new Error("the balancer's first frame has no ack");
    this.#phase = "working";
    this.#ack = ack;
    this.#ackedAt = performance.now();
    this.#cancelTimeout?.();
    this.#ticker = setInterval(() => this.#tick(), heartbeatMs(ack) / TICKS_PER_HEARTBEAT);
    const interval = heartbeatMs(ack);
    this.pool.mayStart = () => this.#contact.isSure(interval);
    this.pool.beginSession(ack);
    this.hooks.onAck(ack);
    this.#outbox.wake();
  }

  #tick(): void {
    if (++this.#ticksSinceReceived > SILENT_TICKS) this.abort(SILENT);
    else this.#outbox.wake();
  }

  #nextFrame(): WorkRequest | undefined {
    if (this.#phase === "registering") return undefined;
    const frame = create(WorkRequestSchema);
    if (this.#phase === "connecting") {
      this.#phase = "registering";
      this.#contact = new Contact();
      frame.register = this.hooks.register();
    } else if (!this.#fill(frame)) {
      if (this.#balancerDrain && this.pool.held === 0) this.#close();
      return undefined;
    }
    this.#sentAt = performance.now();
    return frame;
  }

  /** Reports whether there is anything to send. */
  #fill(frame: WorkRequest): boolean {
    if (this.#probeDue) {
      frame.heartbeat = create(HeartbeatSchema, { probe: this.#probeDue });
      this.#probeDue = undefined;
      return true;
    }
    const stopped = this.#stoppedElsewhere.pop();
    if (stopped) frame.taskResults.push(stopped);
    else this.pool.fill(frame);
    if (this.#drainDue) frame.drain = create(DrainSchema);
    this.#drainDue = false;
    if (hasContent(frame) || frame.drain) return true;
    // A heartbeat is due if the next tick would be too late for it.
    if (performance.now() - this.#sentAt < heartbeatMs(this.#ack!) * (1 - 1 / TICKS_PER_HEARTBEAT))
      return false;
    frame.heartbeat = create(HeartbeatSchema);
    return true;
  }

  #close(): void {
    this.#outbox.close();
    this.#cancelTimeout = after(CLOSE_MS, () => this.abort("the balancer did not end the stream"));
  }
}
