import { quote } from "./check.js";
import { warnOnce } from "./doubts.js";
import type { Logger } from "./log.js";
import { temporalTypeOf } from "./temporal.js";

/** Lists all names of an options type. The compiler keeps the list complete. */
export type Names<Options> = Record<keyof Options, true>;

/**
 * Returns a function that throws for an option that `owner` does not have: ignoring it could end in a
 * hang, or in a task that runs early. `advice` is for names that users expect. An option that is
 * `undefined` asks for nothing, and passes. So do the `shared` names, which are for another user of the same
 * object. Those of them that have `advice` may be meant for this one, and are logged once.
 */
export function onlyNames<Options>(
  owner: string,
  names: Names<Options>,
  advice: Record<string, string> = {},
  shared: object = {},
): (options: Options | undefined, logger?: Logger) => void {
  const known = new Set(Object.keys(names));
  return (options, logger) => {
    if (options === undefined) return;
    const isObject = typeof options === "object" && options !== null;
    if (!isObject || Symbol.iterator in options || temporalTypeOf(options))
      throw new TypeError(`invalid options of ${owner}: pass an object with ${[...known].join(", ")}`);
    if (options instanceof AbortSignal) throw new TypeError(`invalid options of ${owner}: pass { signal }`);
    for (const name in options) {
      if (known.has(name) || options[name] === undefined) continue;
      const remedy = Object.hasOwn(advice, name) ? advice[name] : undefined;
      if (!Object.hasOwn(shared, name))
        throw new TypeError(`${owner} has no option ${quote(name)}: ${remedy ?? suggest(name, [...known])}`);
      if (remedy) warnOnce(`${owner} ${name}`, `${owner} ignores the option ${name}: ${remedy}`, logger);
    }
  };
}

function suggest(name: string, known: string[]): string {
  const typed = name.slice(0, 64).toLowerCase().replace(/[_-]/g, "");
  const [nearest] = known
    .map((candidate) => ({ candidate, edits: distance(typed, candidate.toLowerCase()) }))
    .filter(({ candidate, edits }) => edits <= Math.max(2, candidate.length / 2) && edits < typed.length)
    .sort((a, b) => a.edits - b.edits);
  const meant = nearest?.candidate ?? known.find((candidate) => candidate.toLowerCase().startsWith(typed));
  return meant ? `did you mean ${meant}?` : `use ${known.join(", ")}`;
}

/** Returns the Levenshtein distance. */
function distance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, j) => j);
  for (let i = 0; i < a.length; i++) {
    const next = [i + 1];
    for (let j = 0; j < b.length; j++)
      next.push(Math.min(next[j]! + 1, row[j + 1]! + 1, row[j]! + (a[i] === b[j] ? 0 : 1)));
    row = next;
  }
  return row[b.length]!;
}
