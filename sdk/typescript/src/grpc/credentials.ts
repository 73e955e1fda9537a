// Tokens and PEM files, as Windows and editors save them.

import { readFile } from "node:fs/promises";
import type { ConnectionOptions } from "node:tls";
import { messageOf } from "../causes.js";
import type { Logger } from "../log.js";
import { onlyNames } from "../names.js";
import { readToken } from "../token.js";

/** These options of Node's `tls.connect`. */
export type TlsOptions = Pick<ConnectionOptions, "ca" | "cert" | "key" | "pfx" | "passphrase" | "servername">;

/** Decodes UTF-8, or UTF-16 with a byte order mark. It drops all marks, also those of joined files. */
function decodeText(content: string | Uint8Array): string {
  if (typeof content === "string") return content.replaceAll("\ufeff", "");
  const mark = (content[0]! << 8) | content[1]!;
  const encoding = mark === 0xfffe ? "utf-16le" : mark === 0xfeff ? "utf-16be" : "utf-8";
  return decodeText(new TextDecoder(encoding).decode(content));
}

/** Returns a function that reads a token file. While the file is being replaced, it returns the last token. */
export function tokenIn(path: string, logger: Logger): () => Promise<string> {
  let last = "";
  let warned = false;
  return async () => {
    try {
      const token = await readToken(decodeText(await readFile(path)));
      if (last && !token) throw new Error("the file is empty");
      warned = false;
      return (last = token);
    } catch (error) {
      if (!last) throw error;
      if (!warned) logger.warn(`read the token in ${path}: ${messageOf(error)}; using the last one`);
      warned = true;
      return last;
    }
  };
}

// Beyond TlsOptions, the other options of `tls.connect` work too.
const TLS_NAMES =
  `ca cert key pfx passphrase servername allowPartialTrustChain ALPNProtocols checkServerIdentity
  ciphers clientCertEngine crl dhparam ecdhCurve enableTrace family honorCipherOrder host localAddress lookup
  maxVersion minDHSize minVersion port privateKeyEngine privateKeyIdentifier pskCallback rejectUnauthorized
  requestCert requestOCSP secureContext secureOptions secureProtocol session sessionIdContext sessionTimeout
  sigalgs ticketKeys timeout`.split(/\s+/);

const checkNames = onlyNames<object>("tls", Object.fromEntries(TLS_NAMES.map((name) => [name, true])));

/** Checks the options, and returns them with PEM that OpenSSL reads: it skips a block behind a mark. */
export function tlsOf(options: TlsOptions): TlsOptions {
  checkNames(options);
  const tls: Record<string, unknown> = { ...options };
  for (const name of ["ca", "cert", "key", "crl"]) if (tls[name]) tls[name] = pemOf(name, tls[name]);
  return tls;
}

function pemOf(name: string, value: unknown): unknown {
  if (Array.isArray(value)) return value.map((member) => pemOf(name, member));
  if (typeof value === "object" && value && "pem" in value) return { ...value, pem: pemOf(name, value.pem) };
  if (typeof value !== "string" && !(value instanceof Uint8Array)) return value;
  const text = decodeText(value);
  if (text.includes("-----BEGIN ") || !text.trim()) return text;
  throw new TypeError(`invalid tls.${name}: it is not PEM: pass the file's bytes, as in readFileSync(path)`);
}
