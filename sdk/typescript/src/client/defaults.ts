import type { FunctionDefaults, TypedFunction } from "../content.js";

/** Returns the options of a call, completed by those of the function's definition. */
export function withDefaults<Options extends FunctionDefaults>(
  fn: string | TypedFunction<unknown, unknown>,
  options: Options,
): Options {
  const defaults = typeof fn === "string" ? undefined : fn?.defaults;
  if (!defaults) return options;
  return {
    ...options,
    maxAttempts: options.maxAttempts ?? defaults.maxAttempts,
    attemptTimeout: options.attemptTimeout ?? defaults.attemptTimeout,
    priority: options.priority ?? defaults.priority,
    backoff: options.backoff ?? defaults.backoff,
  };
}
