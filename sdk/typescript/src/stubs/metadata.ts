// Converts gRPC metadata to and from the metadata of a task; see SERVICES in worker.proto.

/** A name and one of its values, as in an HTTP header: the value of a name that ends in -bin is in base64. */
export type Entry = [name: string, value: string];

/** The prefixes of keys: for the headers of requests and responses, and for trailers. */
export const HEADER = "rpc:";
export const TRAILER = "rpc-trailer:";

/** The balancer limits the entries of a frame. */
const MAX_ENTRIES = 256;

/** Returns the metadata of a task, or nothing if only a plain call can carry these entries. */
export function encodeMetadata(entries: Iterable<Entry>): Record<string, string> | undefined {
  const metadata: Record<string, string> = {};
  let count = 0;
  for (const [name, value] of entries) {
    if (++count > MAX_ENTRIES || !isOrdinary(name, value)) return undefined;
    let number = 1;
    while (numbered(HEADER + name, number) in metadata) number++;
    metadata[numbered(HEADER + name, number)] = value;
  }
  return metadata;
}

/** Returns the entries under a prefix. */
export function decodeMetadata(prefix: string, metadata: Record<string, string>): Entry[] {
  const entries: Entry[] = [];
  for (const key in metadata) {
    if (!key.startsWith(prefix) || key.includes("#")) continue;
    for (let number = 1; numbered(key, number) in metadata; number++)
      entries.push([key.slice(prefix.length), metadata[numbered(key, number)]!]);
  }
  return entries;
}

export function base64(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString("base64").replaceAll("=", "");
}

function numbered(key: string, number: number): string {
  return number === 1 ? key : `${key}#${number}`;
}

function isOrdinary(name: string, value: string): boolean {
  if (!/^[\da-z_.-]+$/.test(name) || name.startsWith("grpc-")) return false;
  if (!name.endsWith("-bin")) return /^[ -~]*$/.test(value);
  return base64(Buffer.from(value, "base64")) === value.replace(/==?$/, "");
}
