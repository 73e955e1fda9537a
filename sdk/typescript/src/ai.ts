// Makes an agent of the AI SDK (`ai` on npm, 6 or 7) durable. It uses the agent's own copy of that package.

import { Agent, type AgentOptions, type Settings } from "./ai/agent.js";
import { onlyNames } from "./names.js";
import type { RunContext } from "./worker/steps/api.js";

export type { AgentOptions } from "./ai/agent.js";
export { childTool } from "./ai/child-tool.js";

const checkOptions = onlyNames<AgentOptions>("runAgent", {
  stream: true,
  modelStep: true,
  approvals: true,
  approvalTimeout: true,
});

/**
 * Does what `generate` of a `ToolLoopAgent` does, with a step for each request to its model and each call of a tool.
 * The names of the steps begin with `name`, which must be short, and new in the task.
 *
 * ```ts
 * worker.task("support", async (task, context) => {
 *   const result = await runAgent(context, "agent", agent, { prompt: task.text() });
 *   return result.text;
 * });
 * ```
 */
export async function runAgent<Original extends { generate(call: never): PromiseLike<unknown> }>(
  context: RunContext,
  name: string,
  agent: Original,
  call: Parameters<Original["generate"]>[0],
  options: AgentOptions = {},
): Promise<Awaited<ReturnType<Original["generate"]>>> {
  checkOptions(options);
  const { settings } = agent as { settings?: Settings };
  if (!settings?.model) throw new TypeError("invalid agent: pass a ToolLoopAgent of the AI SDK 6 or 7");
  const durable = new Agent(context, name, options);
  const prepareCall = async (given: Settings) =>
    durable.adapt((await settings.prepareCall?.(given)) ?? given);
  // The original may serve other tasks at the same time, and its class may have another constructor.
  const copy: Original = Object.create(agent, { settings: { value: { ...settings, prepareCall } } });
  const result = await Promise.race([copy.generate(call), durable.halted]);
  return result as Awaited<ReturnType<Original["generate"]>>;
}
