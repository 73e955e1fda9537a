import { constants } from "node:os";

const SIGNALS = ["SIGINT", "SIGTERM"] as const;
/** One Ctrl-C may arrive twice: from the terminal, and from a launcher such as npm. */
const ECHO_MS = 500;

/** Workers that share one listener for each signal. Node warns of a leak from the eleventh on. */
interface Group {
  drains: Set<() => void>;
  stopListening: () => void;
}

/** The group that has had no signal yet. */
let waiting: Group | undefined;

/**
 * Calls `drain` at the first signal. Another one, unless it is an echo of the first, ends the process.
 * Returns a function that unsubscribes.
 */
export function onSignals(drain: () => void): () => void {
  waiting ??= newGroup();
  const group = waiting;
  group.drains.add(drain);
  return () => {
    group.drains.delete(drain);
    if (group.drains.size > 0) return;
    if (waiting === group) waiting = undefined;
    group.stopListening();
  };
}

function newGroup(): Group {
  const drains = new Set<() => void>();
  const stopListening = listen(() => {
    waiting = undefined;
    for (const drain of drains) drain();
  });
  return { drains, stopListening };
}

function listen(drain: () => void): () => void {
  let subscribed = true;
  let echoing = false;
  const second = (signal: NodeJS.Signals) => process.exit(128 + constants.signals[signal]);
  const endEcho = () => {
    echoing = false;
    for (const signal of SIGNALS) {
      // The system's default action works even if the event loop is blocked. It does not apply
      // while there are other listeners, or to the first process of a container.
      if (subscribed && (process.listenerCount(signal) > 1 || process.pid === 1)) process.on(signal, second);
      process.off(signal, first);
    }
  };
  const first = () => {
    if (echoing) return;
    echoing = true;
    // If the event loop was blocked meanwhile, it reads an echo between the timer and the immediate.
    setTimeout(() => setImmediate(endEcho), ECHO_MS).unref();
    drain();
  };
  for (const signal of SIGNALS) process.on(signal, first);
  return () => {
    subscribed = false;
    for (const signal of SIGNALS) process.off(signal, second);
    if (!echoing) endEcho();
  };
}
