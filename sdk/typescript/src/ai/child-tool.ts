import { quote } from "../check.js";
import type { TypedFunction } from "../content.js";
import { json } from "../json.js";
import type { ChildOptions, RunContext } from "../worker/steps/api.js";
import { ChildFailed } from "../worker/steps/errors.js";
import type { Outcome } from "./outcome.js";

type ChildFunction = string | TypedFunction<unknown, unknown, unknown, unknown>;

/** The key under which a tool has its `CallChild`. It survives a copy of the tool. */
export const CHILD = Symbol("child");

export type CallChild = (context: RunContext, name: string, input: unknown) => Promise<Outcome>;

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
  return async ({ call }, name, input) => {
    try {
      const result = await call(name, fn, isTyped ? input : json(input), options);
      return { output: isTyped ? result.json() : result.text() };
    } catch (error) {
      if (!(error instanceof ChildFailed)) throw error;
      const message = [error.failure.reason, error.failure.message].filter(Boolean).join(": ");
      return { error: { name: error.name, message } };
    }
  };
}
