import { messageOf } from "../causes.js";
import { quote } from "../check.js";
import { LONGEST_MESSAGE, MESSAGE } from "../chat/signals.js";
import { onlyNames } from "../names.js";
import type { Duration } from "../time.js";
import { failureOf } from "../worker/failure.js";
import type { Task } from "../worker/handler.js";
import type { Signal, TaskContext } from "../worker/steps/api.js";
import { WaitTimeout } from "../worker/steps/errors.js";
import { Agent, settingsOf } from "./agent.js";
import { ChatHistory } from "./chat-history.js";
import { ChatOutput } from "./chat-output.js";
import { Pass } from "./pass.js";
import { AGENT_OPTIONS, checkUi, type AgentOptions } from "./settings.js";

const NAME = "reply";

export interface RunChatOptions extends Omit<AgentOptions, "replyTo"> {
  /**
   * The chat ends when no message has come for so long; a further message then gets TASK_FINISHED. Until then the
   * chat counts among its user's `tasks_in_flight`. Default: 7 days.
   */
  idleTimeout?: Duration;
  /**
   * The model remembers the newest messages that fit into so many bytes of JSON. A reply that could never fit loses
   * its files and long results. Keep the value below the model's context, and below the balancer's `--max-payload`.
   * Default: 400,000.
   */
  historyBytes?: number;
}

const checkOptions = onlyNames<RunChatOptions>("runChat", {
  ...AGENT_OPTIONS,
  idleTimeout: true,
  historyBytes: true,
});

/**
 * Answers the messages of a `TaskChatTransport` with a `ToolLoopAgent`, and keeps the model's history. A reply that
 * fails is logged, and the chat goes on. It resolves after `idleTimeout`.
 *
 * The task begins again after each reply, with the history as its payload. So the handler's own steps run once for
 * each message.
 *
 * ```ts
 * worker.task("chat", (task, context) => runChat(task, context, agentFor(task.owner)));
 * ```
 */
export async function runChat(
  task: Task,
  context: TaskContext,
  agent: { generate(call: never): PromiseLike<unknown> },
  options: RunChatOptions = {},
): Promise<void> {
  checkOptions(options);
  checkUi(options.ui);
  settingsOf(agent);
  const { idleTimeout = "7d", historyBytes = 400_000, ui = {} } = options;
  if (!(historyBytes >= 0))
    throw new RangeError(`invalid historyBytes ${quote(historyBytes)}: pass a number of bytes`);
  const signal = await nextMessage(context, idleTimeout);
  if (!signal) return;

  const value = new TextDecoder().decode(signal.bytes());
  const history = new ChatHistory(task.bytes());
  const entry = history.add(signal.id, value.slice(0, LONGEST_MESSAGE));
  const keptSteps = entry.reply.filter(({ role }) => role === "assistant").length || undefined;
  const pass = new Pass(context);
  const replyTo = { id: signal.id, text: () => entry.value };
  const chat = new ChatOutput(pass, NAME, agent, { replyTo, ui, keptSteps, failureIsFinal: true });
  const durable = new Agent(
    pass,
    NAME,
    { ...options, ui, modelStep: { decision: true, ...options.modelStep } },
    chat,
  );
  try {
    await chat.around(async () => {
      if (value !== entry.value)
        throw new RangeError(`the message has ${value.length} characters: send at most ${LONGEST_MESSAGE}`);
      return await durable.generate(agent, { messages: history.messages() });
    });
  } catch (error) {
    const endsAttempt = context.suspended || context.signal.aborted || failureOf(error).retry;
    if (endsAttempt) throw error;
    entry.failed = true;
    pass.log(`a reply in the chat ${task.id} has failed: ${messageOf(error)}`);
  }
  entry.reply = [...entry.reply, ...chat.responseMessages];
  await context.beginAgain(history.encode(historyBytes));
}

async function nextMessage(context: TaskContext, timeout: Duration): Promise<Signal | undefined> {
  try {
    return await context.receive(MESSAGE, MESSAGE, { timeout });
  } catch (error) {
    if (error instanceof WaitTimeout) return undefined;
    throw error;
  }
}
