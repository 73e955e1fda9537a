// Gives each item of a list its own child, also if the list comes in another order than in an earlier pass.

import { createHash } from "node:crypto";

/** As `Input.digest`. */
export function digestOf(fn: string, payload: Uint8Array): bigint {
  return createHash("sha256").update(`${fn}\0`).update(payload).digest().readBigUInt64BE();
}

export interface Match {
  /** For each item, the index in the name of its child, which may not exist yet. */
  indexes: number[];
  /** An item that has a child with other content, by its position alone. */
  differs?: number;
  /** The child at the position of some item is that of another. */
  moved: boolean;
  /** The indexes of the existing children that no item has got. */
  left: number[];
}

/**
 * Matches items with the children of their list, by their digests. In `children`, 0 is an unknown digest, and a child
 * that does not exist is `undefined`.
 */
export function match(items: readonly bigint[], children: readonly (bigint | undefined)[]): Match {
  const byDigest = new Map<bigint, number[]>();
  for (let index = children.length - 1; index >= 0; index--) {
    const digest = children[index];
    if (digest && !byDigest.get(digest)?.push(index)) byDigest.set(digest, [index]);
  }
  // Of equal items, those keep their children whose positions have not changed.
  const stays = items.map((digest, i) => !!digest && children[i] === digest);
  const taken = new Set(stays.flatMap((stay, i) => (stay ? i : [])));
  const take = (digest: bigint): number | undefined => {
    const equal = byDigest.get(digest) ?? [];
    while (taken.has(equal.at(-1)!)) equal.pop();
    if (equal.length > 0) taken.add(equal.at(-1)!);
    return equal.pop();
  };
  const found = items.map((digest, i) => (stays[i] ? i : take(digest)));
  const wanted = new Set(items);
  const hasOthersChild = (i: number) => !!items[i] && !!children[i] && wanted.has(children[i]);
  const moved = found.some((index, i) => (index === undefined ? hasOthersChild(i) : index !== i));
  let differs: number | undefined;
  for (const [i, digest] of items.entries()) {
    const isOther = !!digest && !!children[i];
    if (found[i] !== undefined || taken.has(i) || (moved && isOther)) continue;
    if (isOther) differs ??= i;
    taken.add((found[i] = i));
  }
  let free = 0;
  const nextFree = () => {
    while (taken.has(free) || children[free] !== undefined) free++;
    return free++;
  };
  const left = children.flatMap((digest, index) => (digest === undefined || taken.has(index) ? [] : index));
  return { indexes: found.map((index) => index ?? nextFree()), differs, moved, left };
}
