// A gRPC call with a stream of responses, and one request or a stream of them.

import type { ClientHttp2Stream } from "node:http2";
import type { DescMethodStreaming } from "@bufbuild/protobuf";
import type { Transport } from "@connectrpc/connect";
import { abortable, onAbort } from "../abort.js";
import { formatOf, type Format } from "./formats.js";
import { Responses } from "./responses.js";
import type { Wire } from "./wire.js";

export interface StreamOptions<Request, Response> {
  method: DescMethodStreaming;
  format: Format<Request, Response>;
  /** The first is read only once the connection is open. */
  requests: AsyncIterable<Request>;
  /** Ends the call. */
  signal: AbortSignal | undefined;
  /** Only the balancer enforces it. */
  timeoutMs?: number;
}

/** Returns `stream` of a transport. It does not send the caller's headers. */
export function streaming(wire: Wire): Transport["stream"] {
  return async (method, signal, timeoutMs, _header, requests) => {
    const responses = await openStream(wire, {
      method,
      format: formatOf(method),
      requests,
      signal,
      timeoutMs,
    });
    const { header, trailer } = responses;
    return { stream: true, service: method.parent, method, header, trailer, message: responses };
  };
}

/** Resolves once the balancer has sent its headers. */
export async function openStream<Request, Response extends object>(
  wire: Wire,
  { method, format, requests, signal, timeoutMs }: StreamOptions<Request, Response>,
): Promise<Responses<Response>> {
  const token = await abortable(wire.readToken(), signal);
  const opening = wire.open(method, token, timeoutMs).then((stream) => {
    const responses = new Responses(format, stream, wire);
    const fail = (error: unknown) => responses.fail(error);
    stream.once("close", onAbort(signal, fail));
    const send = method.methodKind === "server_streaming" ? sendOne : sendAll;
    if (!signal?.aborted) send(format, requests, stream).catch(fail);
    return responses;
  });
  const responses = await abortable(opening, signal);
  await responses.begun();
  return responses;
}

/** Sends the only request and the end of the stream in one write. */
async function sendOne<Request>(
  format: Format<Request, unknown>,
  requests: AsyncIterable<Request>,
  stream: ClientHttp2Stream,
): Promise<void> {
  const request = await requests[Symbol.asyncIterator]().next();
  if (stream.writable) stream.end(format.write(request.value as Request));
}

/**
 * Takes a request only after the previous one is written. That is the back-pressure which lets the frames of an
 * `Outbox` grow under load. If the stream ends first, its responses report the reason.
 */
async function sendAll<Request>(
  format: Format<Request, unknown>,
  requests: AsyncIterable<Request>,
  stream: ClientHttp2Stream,
): Promise<void> {
  for await (const request of requests) {
    if (!stream.writable) return;
    await new Promise((resolve) => stream.write(format.write(request), resolve));
    if (!stream.writable) return;
  }
  stream.end();
}
