// The adapter's options, and what it reads or replaces of an agent.

import { quote } from "../check.js";
import { onlyNames } from "../names.js";
import type { Duration } from "../time.js";
import type { TryOptions } from "../worker/steps/api.js";
import type { CHILD, CallChild } from "./child-tool.js";
import type { Model, Part, Request } from "./reply.js";

export interface AgentOptions {
  /**
   * Emit the model's text as the task's output, while it is written. Default: true, but a model that is a plain
   * object, as one with middleware is, is asked without streaming, and its text is emitted whole.
   */
  stream?: boolean;
  /** A stream that brings nothing for so long counts as broken. Default: 10 minutes. */
  stallTimeout?: Duration;
  /**
   * Changes the options of each request's step, which replace the agent's `maxRetries`. Default: 6 attempts, for a
   * broken connection or stream and the statuses 408, 409, 429 and 5xx. `Retry-After` replaces the backoff.
   */
  modelStep?: TryOptions;
  /**
   * The function of the manual tasks for tools that need approval. The answer "yes" or true approves, and any other
   * outcome rejects. Default: "approve".
   */
  approvals?: string;
  /** The time to live of these tasks. Default: the balancer's. */
  approvalTimeout?: Duration;
  /** The signal of a `TaskChatTransport` that this call answers. The output is then for that transport, and no text. */
  replyTo?: { readonly id: string; text(): string };
  /**
   * What a chat's page gets, with the defaults of a plain route, but errors are masked. If `runAgent` does not have
   * it, the page gets no reasoning, files or preliminary results.
   */
  ui?: UiOptions;
}

/** These options of the AI SDK's `toUIMessageStream`. */
export interface UiOptions {
  /** Default: true. */
  sendReasoning?: boolean;
  /** Default: false. */
  sendSources?: boolean;
  /** Returns the text that the page gets for an error. Default: "An error occurred.", or "The tool has failed." */
  onError?: (error: unknown) => string;
  /** The errors of tools pass `onError` too. If false, the page gets their messages. Default: true. */
  redactToolErrors?: boolean;
  /** Returns metadata for the reply. It gets the parts of each response, and one "start" and one "finish". */
  // eslint-disable-next-line @typescript-eslint/no-explicit-any -- each version of the AI SDK has its own type of part
  messageMetadata?: (options: { part: any }) => unknown;
}

/** The options that `runAgent` and `runChat` share. */
export const AGENT_OPTIONS = {
  stream: true,
  stallTimeout: true,
  modelStep: true,
  approvals: true,
  approvalTimeout: true,
  ui: true,
} as const;

export const checkUi = onlyNames<UiOptions>("ui", {
  sendReasoning: true,
  sendSources: true,
  onError: true,
  redactToolErrors: true,
  messageMetadata: true,
});

/** A `ModelMessage`. */
export interface Message {
  role: string;
  content: string | Part[];
}

export type ToolOptions = Request & { toolCallId: string; context?: unknown; experimental_context?: unknown };
export type Rule = (input: unknown, options: ToolOptions) => unknown;
export type Repair = (options: {
  toolCall: ToolCall;
  tools: Record<string, Tool>;
  error: unknown;
}) => Promise<ToolCall | null>;

/** The turns so far, each with its reply and the results of its tools. */
export interface Progress {
  steps: { response: { messages: Message[] } }[];
  /** Only in version 7, whose steps each have only their own messages. */
  responseMessages?: Message[];
}

type ToolCall = { toolName: string; toolCallId: string; input: string };
type PrepareStep = (step: Progress & { model: Model }) => Promise<{ model?: Model | string } | undefined>;

export interface Tool {
  type?: string;
  title?: string;
  metadata?: unknown;
  inputSchema?: unknown;
  execute?(input: unknown, options: ToolOptions): unknown;
  needsApproval?: boolean | Rule;
  onInputAvailable?(options: ToolOptions): unknown;
  toModelOutput?(call: { output: unknown }): unknown;
  experimental_toolCaller?: { type: string };
  [CHILD]?: CallChild;
}

export interface Output {
  parseCompleteOutput(reply: { text: string }, details: object): PromiseLike<unknown>;
}

export interface Settings {
  model?: unknown;
  messages?: Message[];
  prompt?: string | Message[];
  tools?: Record<string, Tool>;
  output?: Output;
  maxRetries?: number;
  /** Only in version 7. It overrides the `needsApproval` of tools. */
  toolApproval?: ((options: { toolCall: ToolCall }) => unknown) | Record<string, unknown>;
  prepareCall?(settings: Settings): Promise<Settings | undefined>;
  prepareStep?: PrepareStep;
  experimental_prepareStep?: PrepareStep;
  repairToolCall?: Repair;
  experimental_repairToolCall?: Repair;
  experimental_toolCallers?: unknown;
}

/** Throws for what would act again in each pass, or be missing in the next. */
export function refuseUnsupported(settings: Settings, call: { experimental_steering?: unknown }): void {
  if (call.experimental_steering)
    throw new TypeError(
      "runAgent can't keep experimental_steering, whose messages a replay would lack: send them as signals",
    );
  if (!settings.experimental_toolCallers) return;
  for (const [name, { experimental_toolCaller: caller }] of Object.entries(settings.tools ?? {})) {
    if (caller && caller.type !== "provider")
      throw new TypeError(
        `runAgent can't keep the tool ${quote(name)} of experimental_toolCallers, which would run again in ` +
          "each pass: let the model call its tools directly",
      );
  }
}
