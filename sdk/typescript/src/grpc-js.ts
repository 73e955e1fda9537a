// Stubs of @grpc/grpc-js for gRPC services that run as workers. Only this entry point loads that library.

import { isIPv4 } from "node:net";
import { createSecureContext, type ConnectionOptions } from "node:tls";
import {
  connectivityState,
  credentials,
  getClientChannel,
  InterceptingCall,
  type CallOptions,
  type ChannelCredentials,
  type Client as Stub,
  type ClientOptions,
  type Interceptor,
} from "@grpc/grpc-js";
import { quote } from "./check.js";
import type { Client } from "./client/client.js";
import type { Endpoint } from "./grpc/connection.js";
import { onlyNames } from "./names.js";
import { acceptingSerialized, StubCall, timedOut } from "./stubs/grpc-js-call.js";
import { SharedCalls, type SharingOptions } from "./stubs/shared-calls.js";

export interface StubOptions extends SharingOptions {
  /** Those of `@grpc/grpc-js`. They run for each call, on the stream or not. */
  interceptors?: Interceptor[];
}

const checkNames = onlyNames<StubOptions>("createStub", { interceptors: true, sharedToken: true });

/**
 * Returns a stub of a generated class, such as `GreeterClient`, given a client of `@reparto/sdk/node`.
 *
 * Its unary calls share the stream of `submit`, so many concurrent calls cost less than on a plain channel. Each has the
 * statuses, metadata and deadline of a plain call, and starts at most once. Streaming methods make plain calls. So does
 * any unary call that would not be the same on the stream, that has a request of 256 KiB or more, or that finds no
 * stream open, such as the first.
 *
 * Plain calls use a channel with the client's address, TLS and token, which the stub's `close` ends. A unary call with
 * the option `credentials`, `host` or `parent` ends with INVALID_ARGUMENT.
 *
 * Errors are those of `@grpc/grpc-js`, which must be 1.14 or later, and a broken connection gives UNAVAILABLE. The
 * client's `beforeSend` and `tracing` do not see the calls. For TLS to an IP address, the client needs
 * `tls.servername`.
 */
export function createStub<T extends Stub>(
  Class: new (address: string, credentials: ChannelCredentials, options?: ClientOptions) => T,
  client: Client,
  options: StubOptions = {},
): T {
  checkNames(options);
  const calls = new SharedCalls(client, timedOut, options);
  const { url, tls = {} } = calls.endpoint;
  const isSecure = url.startsWith("https:");
  const isOpen = () => getClientChannel(stub).getConnectivityState(false) !== connectivityState.SHUTDOWN;
  const share: Interceptor = (options, nextCall) =>
    new InterceptingCall(isOpen() ? new StubCall(calls, options, nextCall) : nextCall(options));
  const stub: T = new Class(
    targetOf(calls.endpoint),
    isSecure ? secureCredentials(tls) : credentials.createInsecure(),
    {
      ...(tls.servername && { "grpc.ssl_target_name_override": tls.servername }),
      "grpc.max_receive_message_length": -1, // as on the stream
      "grpc.keepalive_time_ms": 20_000,
      "grpc.enable_http_proxy": 0, // as for the stream
      interceptors: [...(options.interceptors ?? []), share],
      callInvocationTransformer: (call) => ({
        ...call,
        methodDefinition: acceptingSerialized(call.methodDefinition),
        callOptions: endingWith(share, call.callOptions),
      }),
    },
  );
  return stub;
}

/** Returns the balancer's host and port. It throws for an address that the plain calls could not use. */
function targetOf({ url, tls }: Endpoint): string {
  const { protocol, hostname, port, pathname } = new URL(url);
  if (pathname !== "/")
    throw new TypeError(`invalid balancer ${quote(url)}: grpc-js needs one without a path`);
  if (protocol !== "https:") return `${hostname}:${port || 80}`;
  const isAddress = isIPv4(hostname) || hostname.startsWith("[");
  if (isAddress && !tls?.servername)
    throw new TypeError(
      `invalid balancer ${quote(url)}: for TLS, grpc-js needs a host name or tls.servername`,
    );
  return `${hostname}:${port || 443}`;
}

function secureCredentials(tls: ConnectionOptions): ChannelCredentials {
  const { secureContext = createSecureContext(tls), checkServerIdentity, rejectUnauthorized } = tls;
  return credentials.createFromSecureContext(secureContext, { checkServerIdentity, rejectUnauthorized });
}

/** The interceptors of a call replace those of its stub, so they need the last one too. */
function endingWith(last: Interceptor, options: CallOptions): CallOptions {
  const { interceptors, interceptor_providers: providers } = options;
  if (interceptors?.length) return { ...options, interceptors: [...interceptors, last] };
  return providers?.length ? { ...options, interceptor_providers: [...providers, () => last] } : options;
}
