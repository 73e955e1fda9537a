import { fromBinary, type DescMessage, type MessageShape } from "@bufbuild/protobuf";
import { protectBuffer } from "../grpc/shared-buffer.js";
import {
  DELIMITED,
  FIXED_32,
  FIXED_64,
  KEY_TAG,
  MAX_INT32,
  MAX_UINT32,
  UNUSUAL,
  VALUE_TAG,
  VARINT,
} from "./format.js";

/** The value of all absent fields of bytes. */
export const NO_BYTES = new Uint8Array();
try {
  protectBuffer(NO_BYTES);
} catch {
  // A runtime that imitates Node may lack this, and must still be able to import the SDK.
}

const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Reads the values of a message for gen/codec.ts. Its methods throw if a value is unusual or malformed. */
export class Reader {
  readonly #bytes: Uint8Array;
  /** Two other views of `#bytes`. */
  readonly #view: DataView;
  readonly #buffer: Buffer;
  /** The offset of the next value. It never exceeds the length. */
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    this.#buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  /** Reads the length of a nested message or a packed list, and returns the offset of its end. */
  end(): number {
    const length = this.int32();
    return this.#at + length;
  }

  /** Reports whether a value is left before `end`, the end of a nested message or a packed list. */
  isBefore(end: number): boolean {
    if (this.#at > end) throw UNUSUAL;
    return this.#at < end;
  }

  /** Throws if a field for one message has a value already: the two would have to be merged. */
  requireFirst(earlier: object | undefined): void {
    if (earlier) throw UNUSUAL;
  }

  bool(): boolean {
    return this.#varint(1) === 1;
  }

  int32(): number {
    return this.#varint(MAX_INT32);
  }

  uint32(): number {
    return this.#varint(MAX_UINT32);
  }

  int64(): bigint {
    return BigInt(this.#varint(Number.MAX_SAFE_INTEGER));
  }

  fixed64(): bigint {
    return this.#view.getBigUint64(this.#advance(8), true);
  }

  bytes(): Uint8Array {
    const start = this.#advance(this.int32());
    return this.#bytes.subarray(start, this.#at);
  }

  string(): string {
    const start = this.#advance(this.int32());
    const end = this.#at;
    for (let i = start; i < end; i++)
      if (this.#bytes[i]! > 0x7f) return utf8.decode(this.#bytes.subarray(start, end));
    return this.#buffer.toString("latin1", start, end);
  }

  /** Reads a nested message that has no generated code. */
  message<Desc extends DescMessage>(schema: Desc): MessageShape<Desc> {
    return fromBinary(schema, this.bytes());
  }

  /** Reads one entry into a map of strings. */
  entry(map: Record<string, string>): void {
    const end = this.end();
    let key = "";
    let value = "";
    while (this.isBefore(end)) {
      const tag = this.uint32();
      if (tag === KEY_TAG) key = this.string();
      else if (tag === VALUE_TAG) value = this.string();
      else throw UNUSUAL;
    }
    if (key in map) throw UNUSUAL; // such as "__proto__"
    map[key] = value;
  }

  /** Steps over the value of an unknown field, such as one of a newer balancer. */
  skip(tag: number): void {
    const fieldNumber = tag >>> 3;
    const wireType = tag & 7;
    if (fieldNumber === 0) throw UNUSUAL;
    if (wireType === VARINT) this.#varint(Number.MAX_SAFE_INTEGER);
    else if (wireType === DELIMITED) this.#advance(this.int32());
    else if (wireType === FIXED_64) this.#advance(8);
    else if (wireType === FIXED_32) this.#advance(4);
    else throw UNUSUAL;
  }

  /** Steps over so many bytes, and returns the offset of the first. */
  #advance(length: number): number {
    const start = this.#at;
    if (start + length > this.#bytes.length) throw UNUSUAL;
    this.#at += length;
    return start;
  }

  #varint(max: number): number {
    let value = 0;
    for (let scale = 1; scale <= max; scale *= 0x80) {
      const byte = this.#bytes[this.#advance(1)]!;
      value += (byte & 0x7f) * scale;
      if (value > max) break;
      if (byte < 0x80) return value;
    }
    throw UNUSUAL;
  }
}
