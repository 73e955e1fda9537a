// Marks a payload or a result that is a JSON string, so that a handler which takes plain text can decode it. See
// SubmitRequest.metadata in task.proto.

/** The key of the mark in a task's metadata. */
export const MARK = "reparto-json-string";

const QUOTE = 0x22;

type Metadata = Record<string, string>;

/** Reports whether a payload or a result of a function is a JSON string. Only a definition encodes JSON. */
export function isJsonString(fn: string | object | undefined, data: Uint8Array | Blob): boolean {
  const isTyped = fn !== undefined && typeof fn !== "string";
  return isTyped && data instanceof Uint8Array && data[0] === QUOTE;
}

/** Returns the mark of a payload for a function, or "" if it needs none. */
export function markOf(fn: string | object | undefined, payload: Uint8Array | Blob): string {
  return isJsonString(fn, payload) ? String(crc32(payload as Uint8Array)) : "";
}

/** Returns the metadata of a task whose payload is the result of that other task. */
export function withMarkOfResult(
  metadata: Metadata,
  of: { result: Uint8Array; resultJsonString: boolean },
): Metadata {
  return of.resultJsonString ? withMark(metadata, String(crc32(of.result))) : metadata;
}

/** Adds the mark of its payload to a task, and returns the task. */
export function marked<T extends { metadata: Metadata }>(
  task: T,
  fn: string | object,
  payload: Uint8Array | Blob,
): T {
  const mark = markOf(fn, payload);
  if (mark) task.metadata = withMark(task.metadata, mark);
  return task;
}

/** Returns metadata that has this mark, or none for "". It does not modify its argument. */
export function withMark(metadata: Metadata, mark: string): Metadata {
  if ((metadata[MARK] ?? "") === mark) return metadata;
  const changed: Metadata = { ...metadata, [MARK]: mark };
  if (!mark) delete changed[MARK];
  return changed;
}

let table: Uint32Array | undefined;

function crc32(data: Uint8Array): number {
  table ??= Uint32Array.from({ length: 256 }, (_, byte) => {
    let entry = byte;
    for (let bit = 0; bit < 8; bit++) entry = entry & 1 ? 0xedb88320 ^ (entry >>> 1) : entry >>> 1;
    return entry;
  });
  let crc = -1;
  for (let i = 0; i < data.length; i++) crc = table[(crc ^ data[i]!) & 0xff]! ^ (crc >>> 8);
  return ~crc >>> 0;
}
