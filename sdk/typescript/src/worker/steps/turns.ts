/**
 * Read once, so that the fake timers of a user's test don't stop a handler. It is not imported, since to import
 * "node:process" makes standard input non-blocking.
 */
const { nextTick } = process;
const resolved = Promise.resolve();

/**
 * Calls `callback` when all code has run that follows from the settled promises without I/O or a timer. Node reports
 * unhandled rejections only after it.
 */
export function afterTurn(callback: () => void): void {
  void resolved.then(() => nextTick(callback));
}
