import { quote } from "../check.js";
import type { TypedFunction } from "../content.js";
import { json } from "../json.js";
import type { ChildOptions, RunContext } from "../worker/steps/api.js";
import { ChildFailed } from "../worker/steps/errors.js";

/** How a call of a tool has ended. The model gets an error too, so it is saved like any other outcome. */
export type Outcome = { output?: unknown; error?: { name: string; message: string } };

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
export function childTool<Tool extends object>(
  fn: string | TypedFunction<unknown, unknown, unknown, unknown>,
  tool: Tool,
  options?: ChildOptions,
): Tool {
  const isTyped = typeof fn !== "string";
  const callChild: CallChild = async ({ call }, name, input) => {
    try {
      const result = await call(name, fn, isTyped ? input : json(input), options);
      return { output: isTyped ? result.json() : result.text() };
    } catch (error) {
      if (!(error instanceof ChildFailed)) throw error;
      const message = [error.failure.reason, error.failure.message].filter(Boolean).join(": ");
      return { error: { name: error.name, message } };
    }
  };
  const execute = () => {
    throw new TypeError(`the tool ${quote(isTyped ? fn.name : fn)} is a child: use runAgent`);
  };
  return { ...tool, execute, [CHILD]: callChild };
}
