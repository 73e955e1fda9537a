// Matches calls with children by their content, which may come in another order than in an earlier pass.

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

/** The call `name` has the content of the child `owner`, whose own call has other content. */
export interface Swap {
  name: string;
  owner: string;
}

/**
 * Finds single calls of one pass that would get each other's children. That needs both halves of a swap: either alone
 * also occurs with a payload that merely changes, such as today's date.
 */
export class Swaps {
  /** By digest: a call with that content whose child is new or has another, and a child whose call has another. */
  readonly #calls = new Map<bigint, string>();
  readonly #owners = new Map<bigint, string>();
  /** The names that have had the content of their children in this pass. A later try with another is no swap. */
  readonly #matched = new Set<string>();

  /** Notes a call. `stored` is the digest of its child, if that exists. Returns the swap that the call completes. */
  note(name: string, given: bigint, stored: bigint | undefined): Swap | undefined {
    if (!given || stored === 0n || this.#matched.has(name)) return undefined;
    if (given === stored) return void this.#matched.add(name);
    this.#calls.set(given, name);
    if (stored) this.#owners.set(stored, name);
    return this.#swapOf(given) ?? (stored ? this.#swapOf(stored) : undefined);
  }

  #swapOf(digest: bigint): Swap | undefined {
    const name = this.#calls.get(digest);
    const owner = this.#owners.get(digest);
    return name && owner && name !== owner ? { name, owner } : undefined;
  }
}
