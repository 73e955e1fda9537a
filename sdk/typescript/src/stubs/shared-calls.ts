// Sends the unary calls of stubs on a client's SubmitStream; see StreamTask.method_call.

import { create, fromBinary } from "@bufbuild/protobuf";
import { Code } from "@connectrpc/connect";
import type { Client } from "../client/client.js";
import { partsOf, type GrpcParts } from "../client/grpc-client.js";
import type { Call } from "../client/submit-stream.js";
import { warnOnce } from "../doubts.js";
import { fromFrame, neverRan } from "../errors.js";
import { flag } from "../flag.js";
import { StreamTaskSchema, type StreamOutcome } from "../gen/reparto/v1/task_pb.js";
import { StatusSchema } from "../gen/status_pb.js";
import type { Endpoint } from "../grpc/connection.js";
import { after } from "../time.js";
import { readToken } from "../token.js";
import { base64, decodeMetadata, encodeMetadata, HEADER, TRAILER, type Entry } from "./metadata.js";

const OWN_TOKEN = "reparto-authorization";
/** A longer timeout may not fit its field. */
const LONGEST_TIMEOUT_MS = 1e11;
/** A plain call from this size in bytes. On the stream, the request would delay the small ones behind it. */
const LARGE_REQUEST = 256 << 10;
const EMPTY_TASK = create(StreamTaskSchema, { methodCall: true });

export interface SharingOptions {
  /**
   * If the client's `token` is a function, all calls are plain ones, so that each has the token of its own caller.
   * The SDK logs that once. Pass true if the function returns the same identity for all callers: then the calls share
   * the stream, and the token with which it was opened. Default: false.
   */
  sharedToken?: boolean;
}

export interface Request {
  /** Such as `/helloworld.Greeter/SayHello`. */
  path: string;
  payload: Uint8Array;
  metadata: Iterable<Entry>;
  /** Infinity without a deadline. */
  timeoutMs: number;
}

/** The end of a call. */
export interface Answer {
  /** 0 is OK. */
  code: number;
  message: string;
  response: Uint8Array;
  headers: Entry[];
  trailers: Entry[];
}

export interface SharedCall {
  /**
   * Resolves to nothing if the call has not started, and must be made as a plain one. It rejects with the reason of
   * `cancel`, or with the `NoVerdict` of a broken stream or a closed client.
   */
  answer: Promise<Answer | undefined>;
  cancel(reason: unknown): void;
}

/** What the adapters of both stub libraries need of a client. */
export class SharedCalls {
  readonly endpoint: Endpoint;
  /** Aborts with a `NoVerdict` when the client is closed. */
  readonly closed: AbortSignal;
  readonly #submitter: GrpcParts["submitter"];
  readonly #sharesStream: boolean;

  /** `timedOut` returns the reason with which a call is cancelled at its deadline. */
  constructor(
    client: Client,
    private readonly timedOut: () => unknown,
    { sharedToken }: SharingOptions,
  ) {
    const parts = partsOf(client);
    ({ endpoint: this.endpoint, closed: this.closed, submitter: this.#submitter } = parts);
    this.#sharesStream = flag("sharedToken", sharedToken) || !this.endpoint.callsForToken;
    if (this.#sharesStream) return;
    const cause = "stubs make plain calls, since the client's token is a function";
    const remedy = "if it returns the same identity for all callers, pass { sharedToken: true }";
    warnOnce("plain stubs", `${cause}: ${remedy}`, parts.logger);
  }

  /**
   * Begins a call, or returns nothing if it must be a plain one. That includes a faulty call, so that the error is the
   * library's own.
   */
  start({ path, payload, metadata, timeoutMs }: Request): SharedCall | undefined {
    if (!this.#sharesStream || payload.length >= LARGE_REQUEST) return undefined;
    const isTimed = timeoutMs !== Infinity;
    if (isTimed && !(timeoutMs > 0 && timeoutMs < LONGEST_TIMEOUT_MS)) return undefined;
    const encoded = encodeMetadata(metadata);
    if (!encoded || !path.isWellFormed() || !this.#submitter.isAccepting()) return undefined;
    const { promise, resolve, reject } = Promise.withResolvers<StreamOutcome | undefined>();
    let isCancelled = false;
    const cancel = (reason: unknown) => {
      isCancelled = true;
      this.#submitter.fail(call, reason);
    };
    const call: Call = {
      task: { ...EMPTY_TASK, function: path, payload, metadata: encoded },
      idempotent: false,
      deadline: performance.now() + timeoutMs,
      stream: undefined,
      mayHaveRun: false,
      settled: false,
      unsubscribe: isTimed ? after(timeoutMs, () => cancel(this.timedOut())) : undefined,
      parse: undefined,
      resolve() {},
      answer: resolve,
      reject: (error) => (isCancelled || call.stream || call.mayHaveRun ? reject(error) : resolve(undefined)),
    };
    this.#submitter.add(call);
    return { answer: promise.then((outcome) => outcome && answerOf(outcome)), cancel };
  }

  /**
   * Returns the header with the client's token for a plain call, whose metadata `has` a name or not. The token does
   * not replace an authorization for the service. It rejects with a `NoVerdict`, also if the client is closed.
   */
  async tokenHeader(has: (name: string) => boolean): Promise<Entry | undefined> {
    const token = has(OWN_TOKEN) ? "" : await readToken(this.endpoint.token);
    this.closed.throwIfAborted();
    return token ? [has("authorization") ? OWN_TOKEN : "authorization", `Bearer ${token}`] : undefined;
  }
}

function answerOf(outcome: StreamOutcome): Answer | undefined {
  const isRefused = outcome.error?.reason === "DRAINING" && neverRan(fromFrame(outcome.error, ""));
  if (outcome.needsPlainCall || isRefused) return undefined;
  const headers = decodeMetadata(HEADER, outcome.metadata);
  const trailers = decodeMetadata(TRAILER, outcome.metadata);
  const answer = { code: 0, message: "", response: outcome.result, headers, trailers };
  if (outcome.status.length === 0) return answer;
  const { code, message, details } = fromBinary(StatusSchema, outcome.status);
  if (details.length > 0) trailers.push(["grpc-status-details-bin", base64(outcome.status)]);
  return { ...answer, code: code || Code.Unknown, message };
}
