import type { Http2Session } from "node:http2";
import { onAbort } from "../abort.js";
import {
  fateUnknown,
  fromCall,
  fromFrame,
  isFinal,
  neverRan,
  TaskFailed,
  type NoVerdict,
} from "../errors.js";
import { flag } from "../flag.js";
import type { StreamOutcome, StreamTask } from "../gen/reparto/v1/task_pb.js";
import type { Addresses } from "../grpc/addresses.js";
import { Connection, type Endpoint } from "../grpc/connection.js";
import { Patience } from "../liveness.js";
import { Queue } from "../queue.js";
import type { Caller } from "./caller.js";
import { Result } from "./info.js";
import type { SubmitOptions } from "./options.js";
import { unrouted } from "./routes.js";
import { expired, SubmitStream, type Call, type StreamOwner } from "./submit-stream.js";

const SWEEP_MS = 250;
/** How many sweeps the balancer gets to report that a task has expired. */
const GRACE_SWEEPS = 4;
/** How long `isAccepting` asks for no stream after one has ended. */
const REST_MS = 1000;
/**
 * The same after a final refusal. For example, a client has no right to a stream if each call brings its own token,
 * and the balancer logs every refusal.
 */
const REFUSAL_REST_MS = 60_000;

/** Keeps a stream open while there are tasks, and decides what happens to them when it breaks. */
export class Submitter implements StreamOwner {
  readonly waiting = new Queue<Call>();
  readonly url: string;
  readonly patience: Patience;
  readonly #streams = new Set<SubmitStream>();
  readonly #timed = new Set<Call>();
  /** The stream that takes new tasks. */
  #current?: SubmitStream;
  #pausing?: AbortController;
  #hasOpened = false;
  #failures = 0;
  #lastError = new Error("it does not answer");
  #onlineAt = 0;
  #restUntil = 0;
  #unsettled = 0;
  /** Also keeps the process alive while calls are unsettled. */
  #sweeper?: NodeJS.Timeout;

  constructor(
    private readonly endpoint: Endpoint,
    private readonly addresses: Addresses,
    private readonly caller: Caller,
  ) {
    this.url = endpoint.url;
    this.patience = new Patience(caller.check);
    onAbort(caller.closed, (error) => {
      for (const call of this.waiting.clear()) this.fail(call, error);
      for (const stream of this.#streams) {
        for (const call of stream.sent.values()) this.fail(call, error);
        stream.abort("the client was closed");
      }
    });
  }

  submit<T>(task: StreamTask, { signal, idempotent = false }: SubmitOptions, parse?: (value: unknown) => T) {
    return new Promise<Result<T>>((resolve, reject) => {
      this.caller.throwIfEnded(signal);
      const deadline = task.timeoutMs ? performance.now() + Number(task.timeoutMs) : Infinity;
      const call: Call = {
        task,
        idempotent: flag("idempotent", idempotent),
        deadline,
        stream: undefined,
        mayHaveRun: false,
        settled: false,
        parse,
        resolve: resolve as Call["resolve"],
        reject,
      };
      if (signal) call.unsubscribe = onAbort(signal, (reason) => this.fail(call, reason));
      this.add(call);
    });
  }

  add(call: Call): void {
    if (call.deadline < Infinity) this.#timed.add(call);
    if (this.#unsettled++ === 0) (this.#sweeper ??= setInterval(() => this.#sweep(), SWEEP_MS)).ref();
    this.#enqueue(call);
  }

  /** Reports whether a stream is open. If there is none, it begins to open one for later calls. */
  isAccepting(): boolean {
    if (this.caller.closed.aborted) return false;
    if (this.#current) return this.#current.openedAt !== undefined;
    if (!this.#pausing && performance.now() >= this.#restUntil) void this.#open();
    return false;
  }

  /** Rejects a call, and cancels its task if that is in flight. */
  fail(call: Call, error: unknown): void {
    if (call.settled) return;
    this.#settle(call);
    call.stream?.cancel(call);
    call.reject(error);
  }

  connect(onConnect: (session: Http2Session) => void): Connection {
    return new Connection(this.endpoint, this.addresses, onConnect);
  }

  /** Moves idempotent tasks away from a hung balancer, now that another one answers. */
  onOpened({ serverId }: SubmitStream): void {
    this.#hasOpened = true;
    for (const stream of this.#streams) {
      if (!stream.stalled || stream.serverId === serverId) continue;
      for (const call of stream.sent.values()) {
        if (call.settled || !call.idempotent) continue;
        stream.withdraw(call);
        call.mayHaveRun = true;
        this.#enqueue(call);
      }
    }
  }

  onOutcome(stream: SubmitStream, call: Call, outcome: StreamOutcome): void {
    if (call.answer) return this.#onAnswer(stream, call, outcome);
    if (outcome.error) return this.#onRefusal(stream, call, fromFrame(outcome.error, outcome.taskId));
    if (outcome.failure) return this.fail(call, new TaskFailed(outcome.failure, outcome.taskId));
    this.#settle(call);
    call.resolve(new Result(outcome, outcome.result, call.parse));
  }

  onRetired({ answered, openedAt }: SubmitStream, why: NoVerdict): void {
    const { connectTimeout } = this.caller.settings;
    this.#current = undefined;
    this.#lastError = why;
    this.caller.note(why);
    // Streams that break at once, again and again, must not keep a task waiting for ever.
    if (answered || (openedAt && performance.now() - openedAt > connectTimeout)) {
      this.#failures = 0;
      this.#onlineAt = performance.now();
    }
    // An open stream may end because its token has expired: only a refused one is final.
    const isRefused = !openedAt && isFinal(why);
    this.#restUntil = performance.now() + (isRefused ? REFUSAL_REST_MS : REST_MS);
    if (isRefused) {
      for (const call of this.waiting.clear()) this.fail(call, fromCall(why, call.task.taskId));
    }
    if (this.#unsettled === 0) return;
    this.#pausing = new AbortController();
    void this.caller.pauseAfter(why, this.#failures++, this.#pausing.signal, connectTimeout / 2).then(() => {
      this.#pausing = undefined;
      // Tasks on a stalled stream may move to the next one.
      const wanted = this.waiting.peek() || [...this.#streams].some(({ stalled }) => stalled);
      if (this.#unsettled > 0 && wanted) void this.#open();
    });
  }

  #onAnswer(stream: SubmitStream, call: Call, outcome: StreamOutcome): void {
    this.#settle(call);
    call.answer!(outcome);
    if (outcome.error?.reason === "DRAINING") stream.retire(fromFrame(outcome.error, ""));
  }

  #onRefusal(stream: SubmitStream, call: Call, error: NoVerdict): void {
    if (error.reason !== "DRAINING") return this.fail(call, error);
    stream.retire(error);
    call.mayHaveRun ||= !neverRan(error);
    if (call.idempotent || neverRan(error)) this.#enqueue(call);
    else this.fail(call, error);
  }

  #enqueue(call: Call): void {
    this.waiting.push(call);
    if (this.#current) this.#current.wake();
    else if (!this.#pausing) void this.#open();
  }

  async #open(): Promise<void> {
    const stream = (this.#current = new SubmitStream(this));
    this.#streams.add(stream);
    const error = await stream.run(this.caller.settings.connectTimeout);
    this.#streams.delete(stream);
    stream.retire((this.#hasOpened && unrouted(error)) || error);
    for (const call of stream.sent.values()) {
      if (call.settled) continue;
      call.stream = undefined;
      // A balancer that stops has answered every task that it accepted.
      call.mayHaveRun ||= error.reason !== "DRAINING";
      if (call.idempotent || !call.mayHaveRun) this.#enqueue(call);
      else this.fail(call, fateUnknown(error, call.task.taskId));
    }
  }

  #settle(call: Call): void {
    call.settled = true;
    call.unsubscribe?.();
    if (call.deadline < Infinity) this.#timed.delete(call);
    if (--this.#unsettled > 0) return;
    this.#sweeper?.unref();
    this.#pausing?.abort();
  }

  /** Rejects the calls that are past their time limit, or have found no stream in time. */
  #sweep(): void {
    const now = performance.now();
    for (const call of this.#timed) {
      if (now < call.deadline) continue;
      call.lateSweeps = (call.lateSweeps ?? 0) + 1;
      if (!call.stream || call.lateSweeps > GRACE_SWEEPS) this.fail(call, expired(call));
    }
    for (const call of this.#current?.openedAt ? [] : this.waiting.clear()) {
      if (call.settled) continue;
      const { taskId } = call.task;
      const since = Math.max((call.offlineSince ??= now), this.#onlineAt);
      const mayWait = !call.answer; // the call of a method waits as a plain one, if at all
      if (mayWait && now - since < this.caller.connectTimeout(since)) this.waiting.push(call);
      else if (call.mayHaveRun) this.fail(call, fateUnknown(this.#lastError, taskId));
      else this.fail(call, this.caller.unreachable(this.#lastError, taskId));
    }
    this.#current?.wake(); // a ping may be due
    if (this.#unsettled > 0) return;
    clearInterval(this.#sweeper);
    this.#sweeper = undefined;
  }
}
