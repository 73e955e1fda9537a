import type { Http2Session } from "node:http2";
import { create, toBinary } from "@bufbuild/protobuf";
import { Code } from "@connectrpc/connect";
import { fromCall, NoVerdict, TaskFateUnknown } from "../errors.js";
import {
  StreamTaskSchema,
  SubmitStreamRequestSchema,
  TaskService,
  type ClientLimits,
  type StreamOutcome,
  type StreamTask,
  type SubmitStreamRequest,
} from "../gen/reparto/v1/task_pb.js";
import type { Connection } from "../grpc/connection.js";
import { Outbox } from "../grpc/outbox.js";
import { protectBuffer } from "../grpc/shared-buffer.js";
import { FRESH_MS, transferMs, type Patience } from "../liveness.js";
import type { Queue } from "../queue.js";
import { requireRelease } from "../release.js";
import { Table } from "../table.js";
import { after } from "../time.js";
import { sizeOf } from "./convert.js";
import type { Result } from "./info.js";

const FRAME_BYTES = 1 << 20;
const FRAME_CANCELS = 256;
const TICKS_PER_HEARTBEAT = 2;
/** The least assumed speed of the network: a balancer sends no heartbeats before it has a task. */
const BYTES_PER_MS = 16;

/** A submitted task and its promise. Times are on the clock of `performance.now`. */
export interface Call {
  readonly task: StreamTask;
  readonly idempotent: boolean;
  readonly deadline: number;
  /** Set while the task is in flight. */
  stream: SubmitStream | undefined;
  /** An earlier stream has carried it. */
  mayHaveRun: boolean;
  settled: boolean;
  offlineSince?: number;
  lateSweeps?: number;
  unsubscribe?: () => void;
  parse: ((value: unknown) => unknown) | undefined;
  resolve(result: Result): void;
  reject(error: unknown): void;
  /** Set if the task is a `methodCall`. It gets each outcome, in place of `resolve` and `reject`. */
  answer?(outcome: StreamOutcome): void;
}

export interface StreamOwner {
  /** Calls that wait for a stream. Some of them may be settled. */
  readonly waiting: Queue<Call>;
  readonly url: string;
  readonly patience: Patience;
  connect(onConnect: (session: Http2Session) => void): Connection;
  onOpened(stream: SubmitStream): void;
  fail(call: Call, error: unknown): void;
  onOutcome(stream: SubmitStream, call: Call, outcome: StreamOutcome): void;
  /** The stream takes no more tasks. Called once. */
  onRetired(stream: SubmitStream, why: NoVerdict): void;
}

/** One SubmitStream call, on a connection of its own that does not keep the process alive. */
export class SubmitStream {
  /** The tasks in flight by their numbers, including those that were cancelled. */
  readonly sent = new Table<number, Call>();
  /** When the limits arrived. */
  openedAt?: number;
  /** An outcome other than DRAINING has arrived. */
  answered = false;
  /** The balancer has not answered a ping in time, nor sent anything since. */
  stalled = false;
  readonly #connection: Connection;
  readonly #outbox = new Outbox(() => this.#nextFrame());
  readonly #ended = new AbortController();
  readonly #cancels: bigint[] = [];
  #limits?: Limits;
  #lastNumber = 0;
  #retired = false;
  #ticker?: NodeJS.Timeout;
  #ticksSinceSent = 0;
  #ticksSinceReceived = 0;
  /** In bytes, since the stream was last idle. */
  #largestFrame = 0;
  #heardAt = 0;
  #bytesSinceHeard = 0;
  /** Set while the balancer owes its first frame, or the answer to a ping. */
  #stopWaiting?: () => void;

  constructor(private readonly owner: StreamOwner) {
    this.#connection = owner.connect((session) => {
      session.unref();
      // A proxy that reloads lets open streams finish, but cuts them eventually.
      session.once("goaway", () => this.retire(fromCall(new Error("the connection is closing"))));
    });
  }

  get serverId(): string | undefined {
    return this.#limits?.serverId;
  }

  /** Serves the stream, and resolves with the reason for its end. */
  async run(openWithinMs: number): Promise<NoVerdict> {
    const { signal } = this.#ended;
    const connection = this.#connection;
    const giveUp = () => {
      connection.demoteAddress();
      this.abort("it does not answer");
    };
    const cancelTimeout = after(openWithinMs, giveUp);
    this.#stopWaiting = this.owner.patience.wait(0, giveUp);
    let end: unknown = new Error("the balancer ended the stream");
    try {
      const { submitStream } = TaskService.method;
      const call = await connection.transport.stream(
        submitStream,
        signal,
        undefined,
        undefined,
        this.#outbox,
      );
      for await (const frame of call.message) {
        if (this.#limits) this.owner.patience.reset();
        else {
          cancelTimeout();
          this.#begin(frame.limits);
        }
        this.#receive(frame.outcomes);
      }
    } catch (thrown) {
      end = signal.reason ?? thrown;
    }
    cancelTimeout();
    this.#stopWaiting?.();
    clearInterval(this.#ticker);
    this.#outbox.close();
    connection.close();
    return fromCall(end);
  }

  wake(): void {
    this.#outbox.wake();
  }

  cancel(call: Call): void {
    this.#cancels.push(call.task.number);
    this.wake();
  }

  /** Cancels a task whose outcome is to come from another stream. */
  withdraw(call: Call): void {
    this.cancel(call);
    this.sent.delete(Number(call.task.number));
    call.stream = undefined;
    if (this.sent.size === 0) this.abort("the stream was replaced");
  }

  /** Sends no more tasks, and ends the stream after the last outcome. */
  retire(why: NoVerdict): void {
    if (this.#retired) return;
    this.#retired = true;
    this.owner.onRetired(this, why);
    if (why.reason === "DRAINING") this.#connection.demoteAddress();
    this.wake();
  }

  abort(why: string): void {
    this.#ended.abort(new Error(why));
  }

  #begin(limits: ClientLimits | undefined): void {
    if (!limits) throw new Error("the balancer's first frame has no limits");
    requireRelease(this.owner.url, limits.features);
    this.#limits = limitsOf(limits);
    this.openedAt = performance.now();
    const tickMs = Math.min(Number(limits.heartbeatIntervalMs), 3_600_000) / TICKS_PER_HEARTBEAT;
    if (tickMs > 0) this.#ticker = setInterval(() => this.#tick(tickMs), tickMs).unref();
    this.owner.onOpened(this);
  }

  #receive(outcomes: StreamOutcome[]): void {
    this.#ticksSinceReceived = 0;
    this.#heardAt = performance.now();
    this.#bytesSinceHeard = 0;
    this.#stopWaiting?.();
    this.#stopWaiting = undefined;
    this.stalled = false;
    protectBuffer(outcomes.find(({ result }) => result.length > 0)?.result);
    for (const outcome of outcomes) {
      const number = Number(outcome.number);
      const call = this.sent.get(number);
      if (!call) continue;
      this.sent.delete(number);
      this.answered ||= outcome.error?.reason !== "DRAINING";
      call.stream = undefined;
      if (!call.settled) this.owner.onOutcome(this, call, outcome);
    }
    this.wake();
  }

  // Counts ticks and not time: after a blocked event loop, frames may wait unread.
  #tick(tickMs: number): void {
    if (this.sent.size === 0) return;
    const transferTicks = this.#largestFrame / BYTES_PER_MS / tickMs;
    if (++this.#ticksSinceReceived > 3 * TICKS_PER_HEARTBEAT + transferTicks)
      this.abort("the balancer has missed three heartbeats");
    this.#ticksSinceSent++;
    this.wake();
  }

  #nextFrame(): SubmitStreamRequest | undefined {
    if (this.#retired && this.sent.size === 0) this.abort("the stream was replaced");
    if (!this.#limits || this.#ended.signal.aborted) return undefined;
    const cancelNumbers = this.#cancels.splice(0, FRAME_CANCELS);
    // A task that was sent to a hung balancer can't be sent to another one, so it waits for an answer.
    const doubtful = this.#limits.answersPings && performance.now() - this.#heardAt > FRESH_MS;
    const tasks = this.#retired || doubtful || cancelNumbers.length > 0 ? [] : this.#takeTasks(this.#limits);
    const pingDue = doubtful && cancelNumbers.length === 0 && this.#beginPing();
    const heartbeatDue = pingDue || this.#ticksSinceSent >= TICKS_PER_HEARTBEAT;
    if (tasks.length === 0 && cancelNumbers.length === 0 && !heartbeatDue) return undefined;
    this.#ticksSinceSent = 0;
    return create(SubmitStreamRequestSchema, { tasks, cancelNumbers });
  }

  /** Reports whether a ping is due, and if so, begins to wait for its answer. */
  #beginPing(): boolean {
    if (this.#retired || this.#stopWaiting) return false;
    if (this.#bytesSinceHeard === 0 && !this.owner.waiting.peek()) return false;
    this.#stopWaiting = this.owner.patience.wait(transferMs(this.#bytesSinceHeard), () => {
      this.stalled = true;
      this.#connection.demoteAddress();
      this.retire(fromCall(new Error("it does not answer")));
    });
    return true;
  }

  #takeTasks(limits: Limits): StreamTask[] {
    const { waiting } = this.owner;
    const tasks: StreamTask[] = [];
    const most = Math.min(limits.frameTasks, limits.inFlight - this.sent.size);
    const now = performance.now();
    let bytes = 0;
    for (let call; tasks.length < most && (call = waiting.peek()); waiting.shift()) {
      if (call.settled) continue;
      const { task, deadline } = call;
      const size = sizeOf(task);
      const refusal = now >= deadline ? expired(call) : oversize(task, size, limits);
      if (refusal) {
        this.owner.fail(call, refusal);
        continue;
      }
      if (bytes > 0 && bytes + size > Math.min(FRAME_BYTES, limits.message)) break;
      bytes += size;
      if (deadline < Infinity) task.timeoutMs = BigInt(Math.ceil(deadline - now));
      task.number = BigInt(++this.#lastNumber);
      call.stream = this;
      this.sent.set(this.#lastNumber, call);
      tasks.push(task);
    }
    this.#bytesSinceHeard += bytes;
    this.#largestFrame = Math.max(bytes, this.sent.size > tasks.length ? this.#largestFrame : 0);
    return tasks;
  }
}

type Limits = ReturnType<typeof limitsOf>;

function limitsOf(limits: ClientLimits) {
  return {
    serverId: limits.serverId,
    answersPings: limits.answersHeartbeats,
    payload: Number(limits.maxPayloadBytes) || Infinity,
    message: Number(limits.maxMessageBytes) || Infinity,
    frameTasks: limits.maxFrameTasks || 256,
    // At its limit the balancer stops reading, and would not see cancellations.
    inFlight: Math.max((limits.maxInFlight || Infinity) - 1, 1),
  };
}

/** Returns the error for a task that would end the stream, which other tasks share. */
function oversize(task: StreamTask, size: number, limits: Limits): NoVerdict | undefined {
  const { payload, taskId } = task;
  if (payload.length > limits.payload) {
    const cure = "pass a Blob to use the blob store, or raise the balancer's --max-payload";
    const message = `the payload has ${payload.length} bytes, and the limit is ${limits.payload}: ${cure}`;
    return new NoVerdict(Code.InvalidArgument, "PAYLOAD_TOO_LARGE", message, { taskId });
  }
  if (size <= limits.message || toBinary(StreamTaskSchema, task).length + 16 <= limits.message)
    return undefined;
  return new NoVerdict(Code.InvalidArgument, "METADATA", "the metadata are too large: pass at most 16 KiB", {
    taskId,
  });
}

/** Returns the error for a call whose time limit has passed without an outcome. */
export function expired({ task: { taskId }, stream, mayHaveRun }: Call): NoVerdict {
  const [Class, when] =
    stream || mayHaveRun
      ? [TaskFateUnknown, "without an answer: it may have run"]
      : [NoVerdict, "before it was sent"];
  return new Class(Code.DeadlineExceeded, "TASK_EXPIRED", `the task's time limit passed ${when}`, { taskId });
}
