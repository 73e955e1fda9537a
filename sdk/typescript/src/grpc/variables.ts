// The variables with which the commands `client` and `worker` find their balancer.

import { readFileSync } from "node:fs";
import { homedir } from "node:os";
import { messageOf } from "../causes.js";
import { quote } from "../check.js";
import { meaningOf } from "../flag.js";
import type { Token } from "../token.js";
import type { TlsOptions } from "./credentials.js";

/** The options that have variables. */
interface Access {
  balancer?: string;
  token?: Token;
  tokenFile?: string;
  tls?: TlsOptions;
  insecure?: boolean;
}

/**
 * Completes options without an address from the environment. With an address it reads nothing, so that a token
 * never goes to another balancer than its own.
 */
export function withVariables<T extends Access>(options: T): T {
  if (options.balancer !== undefined) return options;
  const completed = { ...options };
  completed.balancer = addressOfVariables();
  completed.tls ??= tlsOfVariables();
  completed.insecure ??= boolean("INSECURE");
  if (options.token === undefined && options.tokenFile === undefined) {
    completed.tokenFile = path("TOKEN_FILE");
    if (!completed.tokenFile) completed.token = variable("TOKEN");
  }
  return completed;
}

export function addressOfVariables(): string | undefined {
  const value = variable("BALANCER");
  // As a URL, "unix:/run/reparto.sock" would name the host "unix".
  if (value && /^unix(-abstract)?:(?!\d+$)/.test(value))
    throw new TypeError(
      `invalid REPARTO_BALANCER ${quote(value)}: this SDK has no Unix sockets: set HOST:PORT`,
    );
  return value?.replace(/^dns:\/\/\//, "");
}

function tlsOfVariables(): TlsOptions | undefined {
  const all = {
    ca: file("TLS_CA"),
    cert: file("TLS_CERT"),
    key: file("TLS_KEY"),
    servername: variable("TLS_SERVER_NAME"),
  };
  if (!all.cert !== !all.key)
    throw new TypeError("only one of REPARTO_TLS_CERT and REPARTO_TLS_KEY is set: set both");
  const set = Object.entries(all).filter(([, value]) => value);
  return boolean("TLS") || set.length > 0 ? Object.fromEntries(set) : undefined;
}

function variable(name: string): string | undefined {
  return process.env[`REPARTO_${name}`]?.trim() || undefined;
}

function boolean(name: string): boolean {
  const value = variable(name) ?? "false";
  const meaning = meaningOf(value);
  if (meaning !== undefined) return meaning;
  throw new TypeError(`invalid REPARTO_${name} ${quote(value)}: set it to true or false`);
}

function path(name: string): string | undefined {
  return variable(name)?.replace(/^~(?=[\\/])/, () => homedir());
}

function file(name: string): Buffer | undefined {
  const named = path(name);
  try {
    return named ? readFileSync(named) : undefined;
  } catch (cause) {
    throw new TypeError(`read the file in REPARTO_${name}: ${messageOf(cause)}`, { cause });
  }
}
