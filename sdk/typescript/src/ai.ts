// Makes an agent of the AI SDK (`ai` on npm, 6 or 7) durable. It uses the agent's own copy of that package.

import { Agent } from "./ai/agent.js";
import { ChatOutput } from "./ai/chat-output.js";
import { Pass } from "./ai/pass.js";
import { refuseUnsupported, type AgentOptions, type Settings } from "./ai/settings.js";
import { onlyNames } from "./names.js";
import type { RunContext } from "./worker/steps/api.js";

export type { AgentOptions } from "./ai/settings.js";
export { childTool } from "./ai/child-tool.js";

const checkOptions = onlyNames<AgentOptions>("runAgent", {
  stream: true,
  stallTimeout: true,
  replyTo: true,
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
  const chat = options.replyTo && new ChatOutput(context, name, options.replyTo);
  const durable = new Agent(new Pass(context), name, options, chat);
  const prepareCall = async (given: Settings) => {
    const prepared = (await settings.prepareCall?.(given)) ?? given;
    refuseUnsupported(prepared, call);
    return durable.adapt(prepared);
  };
  // The original may serve other tasks at the same time, and its class may have another constructor.
  const copy: Original = Object.create(agent, { settings: { value: { ...settings, prepareCall } } });
  const loop = () => durable.finish(copy.generate(call));
  const result = await (chat ? chat.around(loop) : loop());
  return result as Awaited<ReturnType<Original["generate"]>>;
}
