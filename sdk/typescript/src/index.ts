// The client for browsers and Node. It uses `fetch` and the balancer's HTTP port.

import { createConnectTransport } from "@connectrpc/connect-web";
import { sha256 } from "@noble/hashes/sha2";
import { Blobs } from "./blobs.js";
import { Caller } from "./client/caller.js";
import { Client } from "./client/client.js";
import { settingsOf, type CommonClientOptions } from "./client/options.js";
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

/**
 * Returns a client for the balancer's HTTP port. It connects with the first call, and throws if an
 * option is invalid. For a page of another origin, start the balancer with `--http-origin`.
 */
export function createClient(options: ClientOptions): Client {
  const { baseUrl, token, fetch } = options;
  if (!/^(https?:\/)?\//.test(baseUrl)) {
    throw new TypeError(`invalid baseUrl "${baseUrl}": pass a URL such as "http://localhost:8080"`);
  }
  const url = new URL(baseUrl, globalThis.location?.href);
  if (token && !options.insecure) requireEncryption(url);
  const transport = createConnectTransport({
    baseUrl: url.href,
    useBinaryFormat: true,
    fetch,
    interceptors: [authorize(token)],
  });
  return new Client({
    transport,
    caller: new Caller(settingsOf(baseUrl, options)),
    blobs: new Blobs(transport, sha256.create, options),
  });
}
