/** A first-in, first-out queue. `Array.shift` takes linear time for long arrays. */
export class Queue<T> {
  #incoming: T[] = [];
  /** In reverse order. */
  #outgoing: T[] = [];

  push(item: T): void {
    this.#incoming.push(item);
  }

  peek(): T | undefined {
    if (this.#outgoing.length === 0 && this.#incoming.length > 0) {
      this.#outgoing = this.#incoming.reverse();
      this.#incoming = [];
    }
    return this.#outgoing.at(-1);
  }

  shift(): T | undefined {
    this.peek();
    return this.#outgoing.pop();
  }

  /** Removes all items and returns them in order. */
  clear(): T[] {
    return this.#outgoing.splice(0).reverse().concat(this.#incoming.splice(0));
  }
}
