// Tells the code that a handler calls, such as `json`, that it runs in a handler.

import { callWaits } from "../call-waits.js";
import { handlerScope } from "../doubts.js";
import type { Logger } from "../log.js";
import { currentOwner } from "./strays.js";

/** The loggers of running handlers without an owner. Their code can't be told from other code. */
const unowned = new Set<{ logger: Logger }>();

function loggerOfHandler(): Logger | undefined {
  return currentOwner()?.logger ?? unowned.values().next().value?.logger;
}

function beginCall(name: string): (() => void) | undefined {
  return currentOwner()?.beginCall(name);
}

/** Marks a handler as running until the returned function is called. One with an owner needs no mark. */
export function enterHandler(logger: Logger, hasOwner: boolean): (() => void) | undefined {
  handlerScope.logger = loggerOfHandler;
  callWaits.begin = beginCall;
  if (hasOwner) return undefined;
  const mark = { logger };
  unowned.add(mark);
  return () => void unowned.delete(mark);
}
