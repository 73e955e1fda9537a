import { quote } from "../check.js";
import type { TypedFunction } from "../content.js";
import { json } from "../json.js";
import type { ChildOptions, RunContext, TimeoutOptions } from "../worker/steps/api.js";
import { ChildFailed } from "../worker/steps/errors.js";
import { STOPPED, type Outcome } from "./outcome.js";
import type { Stop } from "./stop.js";
import { withoutBigInts } from "./values.js";

type ChildFunction = string | TypedFunction<unknown, unknown, unknown, unknown>;

/** The key under which a tool has its `CallChild`. It survives a copy of the tool. */
export const CHILD = Symbol("child");

export type CallChild = (context: RunContext, name: string, input: unknown, stop?: Stop) => Promise<Outcome>;

/**
 * Returns a tool for `runAgent` whose calls are children of the function `fn`. Their payload is the tool's input as
 * JSON. The model gets the result as text, or as JSON if the function is typed, and a failure as the tool's error.
 *
 * ```ts
 * const search = childTool("search", tool({ description: "Searches the manual", inputSchema }));
 * ```
 */
export function childTool<Tool extends object>(fn: ChildFunction, tool: Tool, options?: ChildOptions): Tool {
  const execute = () => {
    throw new TypeError(`the tool ${quote(typeof fn === "string" ? fn : fn.name)} is a child: use runAgent`);
  };
  return { ...tool, execute, [CHILD]: callerOf(fn, options) };
}

export function callerOf(fn: ChildFunction, options?: ChildOptions): CallChild {
  const isTyped = typeof fn !== "string";
  return async ({ call, start }, name, input, stop) => {
    try {
      const payload = isTyped ? input : json(input);
      const { timeout, ...ofChild }: ChildOptions & TimeoutOptions = options ?? {};
      const result = stop
        ? await stop.resultOf(await start(name, fn, payload, ofChild), { timeout })
        : await call(name, fn, payload, options);
      if (!result) return STOPPED;
      return { output: isTyped ? withoutBigInts(result.json()) : result.text() };
    } catch (error) {
      if (!(error instanceof ChildFailed)) throw error;
      const message = [error.failure.reason, error.failure.message].filter(Boolean).join(": ");
      return { error: { name: error.name, message } };
    }
  };
}
