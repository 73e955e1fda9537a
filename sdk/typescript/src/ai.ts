// Makes an agent of the AI SDK (`ai` on npm, 6 or 7) durable. It uses the agent's own copy of that package.

import { Agent, settingsOf } from "./ai/agent.js";
import { ChatOutput } from "./ai/chat-output.js";
import { Pass } from "./ai/pass.js";
import { racing } from "./ai/races.js";
import { AGENT_OPTIONS, checkUi, type AgentOptions } from "./ai/settings.js";
import { onlyNames } from "./names.js";
import type { RunContext } from "./worker/steps/api.js";

export type { AgentOptions, UiOptions } from "./ai/settings.js";
export { childTool } from "./ai/child-tool.js";
export { runChat, type RunChatOptions } from "./ai/run-chat.js";

const checkOptions = onlyNames<AgentOptions>("runAgent", { ...AGENT_OPTIONS, replyTo: true });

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
export function runAgent<Original extends { generate(call: never): PromiseLike<unknown> }>(
  context: RunContext,
  name: string,
  agent: Original,
  call: Parameters<Original["generate"]>[0],
  options: AgentOptions = {},
): Promise<Awaited<ReturnType<Original["generate"]>>> {
  async function run(): Promise<unknown> {
    checkOptions(options);
    const { replyTo, ui } = options;
    checkUi(ui);
    settingsOf(agent);
    const pass = new Pass(context);
    const chat = replyTo && new ChatOutput(pass, name, agent, { replyTo, ui });
    const durable = new Agent(pass, name, options, chat);
    const loop = () => durable.generate(agent, call);
    return await (chat ? chat.around(loop, (error) => pass.awaitsRollback(error)) : loop());
  }
  return racing(name, run()) as Promise<Awaited<ReturnType<Original["generate"]>>>;
}
