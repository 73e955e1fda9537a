// Finds the failures that an error names.

import { messageOf, ownMessage, unwrap, wrappedIn } from "../../causes.js";
import type { Series, Trail } from "./trail.js";

export interface Naming {
  /** Oldest first. */
  named: Series[];
  /** The error means only some of these, which are alike. */
  unclear: Series[];
  /** The error only quotes them, which may be by accident. */
  byText: boolean;
}

/** Failures that are alike, and how often an error has them. */
type Mention = [alike: Set<Series>, count: number];

/** Returns the failures that an error is, wraps or groups, or else those that it quotes in full. It never throws. */
export function namedBy(thrown: unknown, trail: Trail): Naming {
  const inside = wrapped(thrown, trail);
  const naming: Naming = { named: [], unclear: [], byText: inside.length === 0 };
  for (const [alike, count] of inside.length > 0 ? inside : quoted(thrown, trail)) {
    const unsaved = [...alike].filter((series) => !trail.saved.has(series));
    naming[count >= unsaved.length ? "named" : "unclear"].push(...(unsaved.length > 0 ? unsaved : alike));
  }
  naming.named.sort((a, b) => a[0]!.at - b[0]!.at);
  return naming;
}

/** It does not look inside a failure. */
export function wrapped(thrown: unknown, trail: Trail): Mention[] {
  const known = indexOf(trail, (error) => error);
  const wrappers = [...unwrap(thrown, (error) => known.has(error))].filter((error) => !known.has(error));
  const counts = new Map<Set<Series>, number>();
  for (const error of [thrown, ...wrappers.flatMap(wrappedIn)]) {
    const alike = known.get(error);
    if (alike) counts.set(alike, (counts.get(alike) ?? 0) + 1);
  }
  return [...counts];
}

/** Longer messages come first, and each stretch of the text counts once. */
function quoted(thrown: unknown, trail: Trail): Mention[] {
  const text = wrappedIn(thrown).length > 0 ? messageOf(thrown) : ownMessage(thrown);
  const used = new Uint8Array(text.length);
  const splitsWord = (at: number) => /^[\p{L}\p{N}]{2}$/u.test(text.charAt(at - 1) + text.charAt(at));
  const mentions: Mention[] = [];
  for (const [message, alike] of [...indexOf(trail, ownMessage)].sort(([a], [b]) => b.length - a.length)) {
    let count = 0;
    for (let at = text.indexOf(message); message && at >= 0; at = text.indexOf(message, at + 1)) {
      const end = at + message.length;
      if (used[at] || used[end - 1] || splitsWord(at) || splitsWord(end)) continue;
      used.fill(1, at, end);
      count++;
    }
    if (count > 0) mentions.push([alike, count]);
  }
  return mentions;
}

function indexOf<Key>(trail: Trail, keyOf: (error: unknown) => Key): Map<Key, Set<Series>> {
  const index = new Map<Key, Set<Series>>();
  for (const series of trail.series.values()) {
    for (const key of series.map(({ thrown }) => keyOf(thrown)))
      index.set(key, (index.get(key) ?? new Set<Series>()).add(series));
  }
  return index;
}
