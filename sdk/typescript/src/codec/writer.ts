import { types } from "node:util";
import { toBinary, type DescMessage, type MessageShape } from "@bufbuild/protobuf";
import { KEY_TAG, MAX_INT32, MAX_UINT32, UNUSUAL, VALUE_TAG } from "./format.js";

/** Up to this length, a loop copies a string faster than native code. */
const SHORT = 24;

/** Each Writer begins in this buffer, so only one may be in use at a time. */
const sharedBuffer = Buffer.alloc(64 << 10);
const sharedView = new DataView(sharedBuffer.buffer, sharedBuffer.byteOffset);

/**
 * Writes the values of a message for gen/codec.ts. It writes backwards, each value before its length and its tag, so
 * that every length is known in time. Its methods throw if a value is unusual, or has the wrong type.
 */
export class Writer {
  /** The number of written bytes, which are at the end of `#buffer`. */
  size = 0;
  #buffer = sharedBuffer;
  #view = sharedView;

  written(): Uint8Array {
    return this.#buffer.subarray(this.#buffer.length - this.size);
  }

  tag(tag: number): void {
    this.#varint(tag, MAX_UINT32);
  }

  /** Writes the number of bytes that were added since `this.size` was `size`. */
  lengthSince(size: number): this {
    return this.int32(this.size - size);
  }

  bool(value: boolean): this {
    if (typeof value !== "boolean") throw UNUSUAL;
    return this.#varint(Number(value), 1);
  }

  int32(value: number): this {
    return this.#varint(value, MAX_INT32);
  }

  uint32(value: number): this {
    return this.#varint(value, MAX_UINT32);
  }

  int64(value: bigint): this {
    if (typeof value !== "bigint") throw UNUSUAL;
    return this.#varint(Number(value), Number.MAX_SAFE_INTEGER);
  }

  fixed64(value: bigint): this {
    if (BigInt.asUintN(64, value) !== value) throw UNUSUAL;
    const at = this.#reserve(8);
    this.#view.setBigUint64(at, value, true);
    return this;
  }

  bytes(value: Uint8Array): this {
    if (!types.isUint8Array(value)) throw UNUSUAL;
    const at = this.#reserve(value.length);
    this.#buffer.set(value, at);
    return this.int32(value.length);
  }

  string(value: string): this {
    if (typeof value !== "string") throw UNUSUAL;
    const length = Buffer.byteLength(value);
    const at = this.#reserve(length);
    const isShortAscii = length <= SHORT && length === value.length;
    if (isShortAscii) for (let i = 0; i < length; i++) this.#buffer[at + i] = value.charCodeAt(i);
    else if (this.#buffer.write(value, at, length) !== length) throw UNUSUAL;
    return this.int32(length);
  }

  /** Writes a nested message that has no generated code. */
  message<Desc extends DescMessage>(schema: Desc, value: MessageShape<Desc>): this {
    return this.bytes(toBinary(schema, value));
  }

  /** Writes all entries of a map of strings, each with the tag. */
  map(map: Record<string, string>, tag: number): void {
    for (const key of Object.keys(map).reverse()) {
      const { size } = this;
      this.string(map[key]!).tag(VALUE_TAG);
      this.string(key).tag(KEY_TAG);
      this.lengthSince(size).tag(tag);
    }
  }

  #varint(value: number, max: number): this {
    const isInRange = value >= 0 && value <= max;
    if (!isInRange || !Number.isInteger(value)) throw UNUSUAL;
    let length = 1;
    for (let limit = 0x80; value >= limit; limit *= 0x80) length++;
    let at = this.#reserve(length);
    for (; value >= 0x80; value = Math.floor(value / 0x80)) this.#buffer[at++] = (value & 0x7f) | 0x80;
    this.#buffer[at] = value;
    return this;
  }

  /** Makes room for `length` more bytes, and returns their offset. It may replace `#buffer` and `#view`. */
  #reserve(length: number): number {
    if (this.size + length > this.#buffer.length) {
      const larger = Buffer.allocUnsafeSlow(2 * this.#buffer.length + length);
      larger.set(this.written(), larger.length - this.size);
      this.#buffer = larger;
      this.#view = new DataView(larger.buffer, larger.byteOffset);
    }
    this.size += length;
    return this.#buffer.length - this.size;
  }
}
