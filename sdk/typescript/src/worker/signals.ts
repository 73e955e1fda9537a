import { constants } from "node:os";

const SIGNALS = ["SIGINT", "SIGTERM"] as const;

/** Calls `drain` at the first signal; the second ends the process. Returns a function that unsubscribes. */
export function onSignals(drain: () => void): () => void {
  const second = (signal: NodeJS.Signals) => process.exit(128 + constants.signals[signal]);
  const first = () => {
    for (const signal of SIGNALS) {
      // The system's default action works even if the event loop is blocked. It does not apply
      // while there are other listeners, or to the first process of a container.
      if (process.listenerCount(signal) > 1 || process.pid === 1) process.on(signal, second);
      process.off(signal, first);
    }
    drain();
  };
  for (const signal of SIGNALS) process.on(signal, first);
  return () => {
    for (const signal of SIGNALS) process.off(signal, first).off(signal, second);
  };
}
