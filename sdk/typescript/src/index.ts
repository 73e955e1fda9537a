// The client for browsers and Node. It uses `fetch` and the balancer's HTTP port.

import { createConnectTransport } from "@connectrpc/connect-web";
import { sha256 } from "@noble/hashes/sha2.js";
import { urlOf } from "./address.js";
import { Blobs } from "./blobs.js";
import { quote } from "./check.js";
import { Caller } from "./client/caller.js";
import { Client } from "./client/client.js";
import { cancellingFetch } from "./client/fetch.js";
import { CLIENT_NAMES, WORKER_ONLY } from "./client/names.js";
import { settingsOf, type CommonClientOptions } from "./client/options.js";
import { rememberRoutes } from "./client/routes.js";
import { flag } from "./flag.js";
import { onlyNames } from "./names.js";
import { authorize, requireEncryption, type Token } from "./token.js";

export * from "./shared.js";

export interface ClientOptions extends CommonClientOptions {
  /** The balancer's HTTP port, such as `http://localhost:8080`. In a page it may be a path, such as `/`. */
  baseUrl: string;
  /** In a page, use the token of its user. Every visitor could read that of a service. */
  token?: Token;
  /** Allows a token to travel to another machine without TLS. Default: false. */
  insecure?: boolean;
}

const FOR_NODE = 'import createClient from "@reparto/sdk/node"';

const checkNames = onlyNames<ClientOptions>(
  "createClient",
  { ...CLIENT_NAMES, baseUrl: true, token: true, insecure: true },
  { balancer: `pass the HTTP port as baseUrl, or ${FOR_NODE}`, tokenFile: FOR_NODE, tls: FOR_NODE },
  { tokenFile: true, tls: true, ...WORKER_ONLY },
);

/**
 * Returns a client for the balancer's HTTP port. It connects with the first call, and throws if an
 * option is invalid. For a page of another origin, start the balancer with `--http-origin`.
 *
 * ## In a browser
 *
 * `@reparto/sdk` has a client with the same methods as that for Node, for the balancer's HTTP port. Prefer `run`:
 * here `submit` reports every network error as `TaskFateUnknown`. A missing `--http-origin` also looks like a lost
 * network, so `run` warns and keeps trying.
 *
 * Each open `stream` takes one of the browser's six connections, unless the browser speaks HTTP/2 to the balancer.
 */
export function createClient(options: ClientOptions): Client {
  // With baseUrl, a balancer is for a worker that shares the object.
  checkNames(
    options?.baseUrl ? ({ ...options, balancer: undefined } as ClientOptions) : options,
    options?.logger,
  );
  const { token, fetch } = options;
  const baseUrl = /^\//.test(options.baseUrl) ? options.baseUrl : addressOf(options.baseUrl);
  const url = new URL(baseUrl, globalThis.location?.href);
  if (token && !flag("insecure", options.insecure)) requireEncryption(url);
  const connect = createConnectTransport({
    baseUrl: url.href,
    useBinaryFormat: true,
    fetch: cancellingFetch(fetch),
    interceptors: [authorize(token)],
  });
  const transport = rememberRoutes(connect);
  return new Client({
    caller: new Caller(settingsOf(baseUrl, options), transport),
    blobs: new Blobs(transport, sha256.create, options),
  });
}

function addressOf(baseUrl: string): string {
  // Without a scheme or a port it may be a relative path, such as "api".
  const url =
    /:/.test(baseUrl) && urlOf(baseUrl, globalThis.location?.protocol === "https:" ? "https" : "http");
  if (url) return url;
  throw new TypeError(`invalid baseUrl ${quote(baseUrl)}: pass a URL such as "http://localhost:8080"`);
}
