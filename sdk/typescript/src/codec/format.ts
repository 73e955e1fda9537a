// What the reader and the writer know of protobuf's format.

/** The wire types, which are the lowest three bits of a field's tag. */
export const VARINT = 0;
export const FIXED_64 = 1;
export const DELIMITED = 2;
export const FIXED_32 = 5;

/** The tags in an entry of a map of strings. */
export const KEY_TAG = (1 << 3) | DELIMITED;
export const VALUE_TAG = (2 << 3) | DELIMITED;

export const MAX_INT32 = 2 ** 31 - 1;
export const MAX_UINT32 = 2 ** 32 - 1;

/** Thrown to hand a message to the library. It is one shared instance, since a stack trace is slow to make. */
export const UNUSUAL = new Error("the message is left to the protobuf library");
