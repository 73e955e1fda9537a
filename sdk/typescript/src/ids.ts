import { v7 } from "uuid";

const ID_BYTES = 16;

/** Random bytes for many IDs. Node takes longer to fetch those of one ID than to do all the rest. */
const pool = new Uint8Array(256 * ID_BYTES);
let used = pool.length;

/** The time and the counter of the last ID. The time never goes back. */
let msecs = -Infinity;
let seq = 0;

/** Returns a UUID of version 7. Each one sorts after the one before, also within a millisecond. */
export function newId(): string {
  if (used === pool.length) {
    crypto.getRandomValues(pool);
    used = 0;
  }
  const random = pool.subarray(used, used + ID_BYTES);
  used += ID_BYTES;

  const now = Date.now();
  if (now > msecs) {
    msecs = now;
    // The ID takes its random part from later bytes. The top bit stays 0, so that the counter has room to grow.
    seq = ((random[0]! & 0x7f) << 24) | (random[1]! << 16) | (random[2]! << 8) | random[3]!;
  } else {
    seq++;
  }
  return v7({ random, msecs, seq });
}
