// A transport for Connect's clients of gRPC services that run as workers. join.mjs leaves this module's libraries
// outside, so that its errors are those of the program's own copy.

import {
  create,
  fromBinary,
  toBinary,
  type DescMessage,
  type DescMethodUnary,
  type MessageInitShape,
} from "@bufbuild/protobuf";
import { Code, ConnectError, type Interceptor, type Transport } from "@connectrpc/connect";
import { createGrpcTransport, Http2SessionManager } from "@connectrpc/connect-node";
import { createGrpcWebTransport } from "@connectrpc/connect-web";
import { abortable, onAbort } from "./abort.js";
import { messageOf } from "./causes.js";
import type { Client } from "./client/client.js";
import { NoVerdict } from "./errors.js";
import { onlyNames } from "./names.js";
import { SharedCalls, type Answer, type SharingOptions } from "./stubs/shared-calls.js";

export type TransportOptions = SharingOptions;

const checkNames = onlyNames<TransportOptions>("createTransport", { sharedToken: true });

/** The transports of a client share one connection for their plain calls. */
const plainTransports = new WeakMap<Client, Transport>();

/**
 * Returns a transport for Connect's `createClient`, given a client of `@reparto/sdk/node`.
 *
 * Its unary calls share the stream of `submit`, so many concurrent calls cost less than with `createGrpcTransport`.
 * Each has the statuses, metadata and deadline of a plain call, and starts at most once. Streaming methods make plain
 * calls. So does any unary call that would not be the same on the stream, that has a request of 256 KiB or more, or
 * that finds no stream open, such as the first. Closing the client ends all calls.
 *
 * Plain calls use a second connection, with the client's address, TLS and token. Errors are Connect's own, and a
 * broken connection gives UNAVAILABLE. The transport has no interceptors, and the client's `beforeSend` and `tracing`
 * do not see its calls. Pass metadata as the `headers` of a call.
 */
export function createTransport(client: Client, options: TransportOptions = {}): Transport {
  checkNames(options);
  const calls = new SharedCalls(client, timedOut, options);
  if (!plainTransports.has(client)) plainTransports.set(client, plainTransport(calls));
  return sharedTransport(calls, plainTransports.get(client)!);
}

function sharedTransport(calls: SharedCalls, plain: Transport): Transport {
  return {
    stream: plain.stream,
    async unary(method, signal, timeout, header, input, values) {
      const timeoutMs = timeout === undefined || timeout <= 0 ? Infinity : timeout;
      const deadline = performance.now() + timeoutMs;
      const payload = signal?.aborted ? undefined : serialize(method.input, input);
      if (!payload) return plain.unary(method, signal, timeout, header, input, values);
      const metadata = header && new Headers(header);
      const path = `/${method.parent.typeName}/${method.name}`;
      const call = calls.start({ path, payload, metadata: metadata ?? [], timeoutMs });
      if (!call) return plain.unary(method, signal, timeout, header, input, values);
      const unsubscribe = onAbort(signal, (reason) => call.cancel(ConnectError.from(reason, Code.Canceled)));
      const answer = await call.answer.catch(rethrow).finally(unsubscribe);
      if (answer) return responseOf(method, answer);
      const left = timeoutMs === Infinity ? undefined : Math.ceil(deadline - performance.now());
      if (left !== undefined && left <= 0) throw timedOut();
      // The caller may have changed `input` meanwhile.
      const request = fromBinary(method.input, payload) as typeof input;
      return plain.unary(method, signal, left, metadata, request, values);
    },
  };
}

function plainTransport(calls: SharedCalls): Transport {
  const { url, tls } = calls.endpoint;
  const sessionManager = new Http2SessionManager(url, { pingIntervalMs: 20_000 }, tls);
  onAbort(calls.closed, (reason) => sessionManager.abort(errorOf(reason) as Error));
  const authorize: Interceptor = (next) => async (request) => {
    const token = calls.tokenHeader((name) => request.header.has(name));
    const header = await abortable(token, request.signal).catch(rethrow);
    if (header) request.header.set(...header);
    return next(request);
  };
  return createGrpcTransport({ baseUrl: url, sessionManager, interceptors: [authorize] });
}

function serialize<In extends DescMessage>(schema: In, input: MessageInitShape<In>): Uint8Array | undefined {
  try {
    return toBinary(schema, create(schema, input));
  } catch {
    return undefined; // the plain call reports it
  }
}

function responseOf<In extends DescMessage, Out extends DescMessage>(
  method: DescMethodUnary<In, Out>,
  answer: Answer,
) {
  if (answer.code !== 0) return failureOf(method, answer);
  const header = new Headers(answer.headers);
  const trailer = new Headers(answer.trailers);
  try {
    const message = fromBinary(method.output, answer.response);
    return { stream: false as const, service: method.parent, method, header, trailer, message };
  } catch (error) {
    throw new ConnectError(`parse binary: ${messageOf(error)}`, Code.Internal);
  }
}

/**
 * Rejects with the error that Connect reads from a response with this status. An error from the constructor would lack
 * the private mark that keeps a Connect server from passing the metadata on to its own caller.
 */
function failureOf<In extends DescMessage, Out extends DescMessage>(
  method: DescMethodUnary<In, Out>,
  { code, message, headers, trailers }: Answer,
) {
  const fields = new Headers([...trailers, ...headers]);
  fields.set("content-type", "application/grpc-web+proto");
  fields.set("grpc-status", String(code));
  fields.set("grpc-message", encodeURIComponent(message));
  const fetch = async () => new Response("", { headers: fields });
  const transport = createGrpcWebTransport({ baseUrl: "", fetch });
  return transport.unary(method, undefined, undefined, undefined, create(method.input));
}

function timedOut(): ConnectError {
  return new ConnectError("the operation timed out", Code.DeadlineExceeded);
}

function errorOf(error: unknown): unknown {
  return error instanceof NoVerdict ? new ConnectError(error.message, error.code, {}, [], error) : error;
}

function rethrow(error: unknown): never {
  throw errorOf(error);
}
