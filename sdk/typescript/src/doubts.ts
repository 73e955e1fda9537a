// Input that may be a mistake is accepted, with one warning for each kind.

import { defaultLogger, type Logger } from "./log.js";

/** More kinds than this are not logged. */
const MAX_KINDS = 1000;

const warned = new WeakMap<Logger, Set<string>>();

/** A worker replaces `logger`, which returns its logger to the code of a handler, and nothing to other code. */
export const handlerScope = { logger: (): Logger | undefined => undefined };

/** Logs the message, unless the logger has had one of this kind. Reports whether it has logged it. */
export function warnOnce(
  kind: string,
  message: string,
  logger: Logger = handlerScope.logger() ?? defaultLogger,
): boolean {
  const kinds = warned.get(logger) ?? new Set<string>();
  if (kinds.has(kind) || kinds.size === MAX_KINDS) return false;
  warned.set(logger, kinds.add(kind));
  logger.warn(message);
  return true;
}
