// A service manager signals all processes at once, so a handler's program may die just before its worker stops.

import { pause } from "../abort.js";
import { unwrap } from "../causes.js";

const OWN_SIGNAL_MS = 1000;

/** Reports whether this is the error of a program that another process has ended by SIGTERM or SIGINT. */
export function isTerminated(thrown: unknown): boolean {
  try {
    return [...unwrap(thrown)].some((error) => {
      const { signal, killed, code, status, exitCode } = Object(error) as Record<string, unknown>;
      if (killed === true) return false; // by the handler, or for its timeout
      // A shell exits with 128 plus the number of the signal.
      const byShell = [code, status, exitCode].some((value) => value === 130 || value === 143);
      return signal === "SIGTERM" || signal === "SIGINT" || byShell;
    });
  } catch {
    return false; // a getter or a proxy has thrown
  }
}

/** Resolves with whether the worker stops too. */
export async function stopsToo(stopping: AbortSignal): Promise<boolean> {
  await pause(OWN_SIGNAL_MS, stopping);
  return stopping.aborted;
}
