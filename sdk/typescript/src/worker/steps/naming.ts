// Finds the failures that an error names.

import { unwrap, wrappedIn } from "../../causes.js";
import type { Series, Trail } from "./trail.js";

/**
 * For each error of a call that `thrown` is, wraps or groups, returns the failures that have it. It does not look inside
 * a failure, and never throws.
 */
export function wrapped(thrown: unknown, trail: Trail): Set<Series>[] {
  const known = new Map<unknown, Set<Series>>();
  for (const series of trail.series.values()) {
    for (const each of series)
      known.set(each.thrown, (known.get(each.thrown) ?? new Set<Series>()).add(series));
  }
  const wrappers = [...unwrap(thrown, (error) => known.has(error))].filter((error) => !known.has(error));
  return [...new Set([thrown, ...wrappers.flatMap(wrappedIn)])].flatMap((error) => known.get(error) ?? []);
}
