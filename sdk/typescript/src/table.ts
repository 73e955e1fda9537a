/**
 * A map for entries that come and go quickly, in the order of their insertion.
 *
 * It copies its Map from time to time. In V8, a long-lived Map keeps deleted values alive until the
 * next full garbage collection, which took a third of a worker's CPU time.
 */
export class Table<Key, Value> {
  #map = new Map<Key, Value>();
  #added = 0;

  get size(): number {
    return this.#map.size;
  }

  get(key: Key): Value | undefined {
    return this.#map.get(key);
  }

  /** Don't call it while iterating over `values`. */
  set(key: Key, value: Value): void {
    if (++this.#added > 2048 + 4 * this.#map.size) {
      this.#map = new Map(this.#map);
      this.#added = 0;
    }
    this.#map.set(key, value);
  }

  delete(key: Key): void {
    this.#map.delete(key);
  }

  values(): Iterable<Value> {
    return this.#map.values();
  }
}
