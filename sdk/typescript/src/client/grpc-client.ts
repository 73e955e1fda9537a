import { createHash } from "node:crypto";
import { onAbort } from "../abort.js";
import { Blobs } from "../blobs.js";
import { Caller } from "./caller.js";
import { Client } from "./client.js";
import { settingsOf, type CommonClientOptions } from "./options.js";
import { rememberRoutes } from "./routes.js";
import { Submitter } from "./submitter.js";
import { Channel } from "../grpc/channel.js";
import { type Endpoint } from "../grpc/connection.js";
import type { Logger } from "../log.js";

/** What the stubs of gRPC services need of a client. */
export interface GrpcParts {
  endpoint: Endpoint;
  submitter: Submitter;
  closed: AbortSignal;
  logger: Logger | undefined;
}

const parts = new WeakMap<Client, GrpcParts>();

export function partsOf(client: Client): GrpcParts {
  Client.callerOf(client); // throws for anything but a client
  const found = parts.get(client);
  if (found) return found;
  throw new TypeError('invalid client: stubs need a real one from "@reparto/sdk/node", for the gRPC port');
}

/** Returns a client for the gRPC port. It connects with the first call. */
export function grpcClient(endpoint: Endpoint, options: CommonClientOptions): Client {
  const channel = new Channel(endpoint);
  const transport = rememberRoutes(channel);
  const caller = new Caller(settingsOf(endpoint.url, options), transport, channel.check);
  channel.onChange = () => caller.release.forget();
  caller.onRefused = () => channel.leave();
  onAbort(caller.closed, () => channel.close());
  const submitter = new Submitter(endpoint, channel.addresses, caller);
  const client = new Client({
    caller,
    blobs: new Blobs(transport, () => createHash("sha256"), options),
    stream: submitter,
  });
  parts.set(client, { endpoint, submitter, closed: caller.closed, logger: caller.settings.logger });
  return client;
}
