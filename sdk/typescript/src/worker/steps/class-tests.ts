// Notes how code tests an error of an undeclared class with `instanceof`. If a test that has matched in one pass gives
// way to one that does not, a deploy has renamed the class, or has given it another base.

/** The names of the classes that an error has matched, and of those that it has not. It is stored. */
export interface Tested {
  hits: string[];
  misses: string[];
}

/** Only so many classes count for one error. */
const MOST_CLASSES = 16;

/** No deploy changes these, and the SDK itself tests for some of them. */
const fixed = new Set<object>();
const watched = new WeakMap<object, ClassTests>();

export function ignoreTestsFor(classes: readonly { prototype: object }[]): void {
  for (const { prototype } of classes) fixed.add(prototype);
}

/** Call it for each `instanceof` with a class that extends `Error`. */
export function noteTest(error: object, prototype: object, matches: boolean): void {
  if (!fixed.has(prototype)) watched.get(error)?.note(String(prototype.constructor?.name), matches);
}

/** The tests of one failure in one pass. */
export class ClassTests {
  /** By the name of the class. */
  readonly #matched = new Map<string, boolean>();

  /** Lets the tests of an error, or of one of its causes, count for this failure. */
  watch(error: unknown): void {
    if (typeof error === "object" && error) watched.set(error, this);
  }

  note(name: string, matches: boolean): void {
    if (this.#matched.size < MOST_CLASSES) this.#matched.set(name, matches || !!this.#matched.get(name));
  }

  get soFar(): Tested {
    const names = [...this.#matched.keys()];
    return {
      hits: names.filter((name) => this.#matched.get(name)),
      misses: names.filter((name) => !this.#matched.get(name)),
    };
  }

  /** Reports whether a test that had matched is missing, and a new one has failed. */
  differFrom(earlier: Tested): boolean {
    const { hits, misses } = this.soFar;
    const hasLostHit = earlier.hits.some((name) => !hits.includes(name));
    return hasLostHit && misses.some((name) => !earlier.misses.includes(name));
  }
}
