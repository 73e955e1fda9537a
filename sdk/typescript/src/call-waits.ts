// Lets a worker learn which calls its handlers wait for, without an import in the client.

/** A worker replaces `begin`. For a wait that it counts, that returns the function that ends the wait. */
export const callWaits = { begin: (_function: string): (() => void) | undefined => undefined };

/** Makes a call. If the calling code belongs to a handler, its worker learns that it waits for this function. */
export function waitingFor<T>(name: string | undefined, call: () => Promise<T>): Promise<T> {
  const result = call();
  const end = name === undefined ? undefined : callWaits.begin(name);
  return end ? result.finally(end) : result;
}
