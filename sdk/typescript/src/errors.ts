import { durationMs } from "@bufbuild/protobuf/wkt";
import { Code, ConnectError } from "@connectrpc/connect";
import { isError, messageOf } from "./causes.js";
import { shorten } from "./check.js";
import { ErrorInfoSchema, RetryInfoSchema } from "./gen/error_details_pb.js";
import type { Reason as KnownReason } from "./gen/reparto/v1/reason_pb.js";
import type { Error as FrameError } from "./gen/reparto/v1/task_pb.js";

/** A reason of `reason.proto`, or one of a worker or a newer balancer. */
export type Reason = keyof typeof KnownReason | (string & {});

/** The task has failed: its handler threw, or the balancer stopped retrying. */
export class TaskFailed extends Error {
  override name = "TaskFailed";
  /** Such as `HANDLER_ERROR`, `WORKER_LOST`, or the reason of the handler's `Fail`. */
  readonly reason: Reason;
  /** The handler asked for another attempt, but none was left. */
  readonly retry: boolean;
  /** The class of the handler's error, such as `TypeError`, or of the `cause` of its `Fail`. Empty if there is none. */
  readonly errorType: string;
  /** The name of the step, or other call of the handler, whose error it is. Empty if there is none. */
  readonly step: string;

  constructor(
    failure: { reason: Reason; message: string; retry?: boolean; errorType?: string; step?: string },
    readonly taskId: string,
  ) {
    super(failure.message || failure.reason);
    this.reason = failure.reason;
    this.retry = failure.retry ?? false;
    this.errorType = failure.errorType ?? "";
    this.step = failure.step ?? "";
  }
}

/** A proxy's message may quote a whole request. */
const LONGEST_MESSAGE = 2048;

type Details = Partial<Pick<NoVerdict, "taskId" | "retryAfter" | "metadata" | "cause">>;

/** There is neither a result nor a failure: the call was refused, expired, or found no balancer. */
export class NoVerdict extends Error {
  override name = "NoVerdict";
  /** Empty if the task has no ID yet. */
  readonly taskId: string;
  /** Milliseconds to wait before another try. 0: the balancer has not suggested one. */
  readonly retryAfter: number;
  readonly metadata: Readonly<Record<string, string>>;

  constructor(
    /** The gRPC status. */
    readonly code: Code,
    /** Such as `QUEUE_FULL`, `TASK_EXPIRED` or `NO_CONNECTION`. Empty for errors of proxies. */
    readonly reason: Reason,
    message: string,
    details: Details = {},
  ) {
    super(shorten(message || reason, LONGEST_MESSAGE), details.cause ? { cause: details.cause } : {});
    this.taskId = details.taskId ?? "";
    this.retryAfter = details.retryAfter ?? 0;
    this.metadata = details.metadata ?? {};
  }
}

/** The task was sent and no answer came, so it may or may not have run, or been enqueued. */
export class TaskFateUnknown extends NoVerdict {
  override name = "TaskFateUnknown";
}

/** `enqueueAll` has not stored all tasks. The code, the reason and `taskId` are those of the first error. */
export class NotAllEnqueued extends NoVerdict {
  override name = "NotAllEnqueued";

  constructor(
    /** The IDs of all tasks, in their order. */
    readonly ids: readonly string[],
    /** For each task, what `enqueue` would have thrown; `undefined` if it is stored. */
    readonly errors: readonly (NoVerdict | undefined)[],
  ) {
    const refused = errors.filter((error) => !!error);
    const cause = refused[0]!;
    const message = `${refused.length} of ${ids.length} tasks were not enqueued; the first: ${cause.message}`;
    super(cause.code, cause.reason, message, { ...cause, cause });
  }
}

export function fateUnknown(cause: Error, taskId: string): TaskFateUnknown {
  const message = `no answer after the task was sent (${cause.message}): it may or may not run`;
  return new TaskFateUnknown(Code.Unavailable, "FATE_UNKNOWN", message, { taskId, cause });
}

export function noConnection(message: string, details?: Details): NoVerdict {
  return new NoVerdict(Code.Unavailable, "NO_CONNECTION", message, details);
}

/** Converts an error that came as part of a message. */
export function fromFrame(error: FrameError, taskId: string): NoVerdict {
  const details = { taskId, retryAfter: Number(error.retryAfterMs), metadata: error.metadata };
  return new NoVerdict(error.code || Code.Unknown, error.reason, error.message, details);
}

/** Converts the error of a call or a stream. The reason is NO_CONNECTION only if nothing was sent. */
export function fromCall(thrown: unknown, taskId = ""): NoVerdict {
  for (let e = thrown; isError(e); e = e.cause) {
    if (e instanceof NoVerdict)
      return new NoVerdict(e.code, e.reason, e.message, { ...e, taskId, cause: e.cause });
    if ("code" in e && e.code === "ECONNREFUSED") return noConnection(messageOf(e), { taskId });
  }
  const error = ConnectError.from(thrown);
  const info = error.findDetails(ErrorInfoSchema).find(({ domain }) => domain === "reparto");
  const delay = error.findDetails(RetryInfoSchema)[0]?.retryDelay;
  // Connect gives broken connections many codes, even InvalidArgument for half a message.
  // Only a code that came with headers is the peer's.
  const answered = info || [...error.metadata].length > 0;
  return new NoVerdict(
    answered ? error.code : Code.Unavailable,
    info?.reason ?? "",
    error.rawMessage + hintFor(error.rawMessage),
    {
      taskId,
      retryAfter: delay && durationMs(delay),
      metadata: info?.metadata,
      cause: error.cause,
    },
  );
}

/** Returns the advice to append to an error that a library has worded, or "". */
function hintFor(message: string): string {
  if (message === "HTTP 404") return ": check that balancer is the gRPC port, or baseUrl the HTTP port";
  if (message.startsWith("grpc: received message larger than max"))
    return ": to send a larger payload, raise the balancer's --max-payload";
  return "";
}

/** Reports whether the network or a proxy ended the call, so that the balancer may have received it. */
export function isBreak({ code, reason }: NoVerdict): boolean {
  return !reason && [Code.Unavailable, Code.Internal, Code.Canceled, Code.DeadlineExceeded].includes(code);
}

/** Reports whether another connection of a client would end with the same error. */
export function isFinal({ code }: NoVerdict): boolean {
  return [Code.Unauthenticated, Code.PermissionDenied, Code.Unimplemented].includes(code);
}

/** Reports whether a task that ended with DRAINING was never given to a worker. */
export function neverRan({ metadata }: NoVerdict): boolean {
  return !Number(metadata.attempts);
}
