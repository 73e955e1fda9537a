// The adapter's options, and what it reads or replaces of an agent.

import { quote } from "../check.js";
import { onlyNames } from "../names.js";
import type { Duration } from "../time.js";
import type { TryOptions } from "../worker/steps/api.js";
import type { CHILD, CallChild } from "./child-tool.js";
import type { Model, Part, Request } from "./reply.js";

export interface AgentOptions {
  /**
   * Emit the model's text, but not its reasoning, as the task's output while it is written. With false, the model is
   * asked without streaming, and nothing is emitted. Set that for a server whose streams end without a sign that they
   * are whole, or you pay for each reply twice; or if its streams count no tokens, and you need them.
   *
   * Default: true. But a stream would bypass a middleware's `wrapGenerate`. So a model that is a plain object with
   * `doGenerate`, as from `wrapLanguageModel`, is asked without streaming, and its text is emitted whole. If your
   * middleware also guards streams, or only changes requests, set true.
   */
  stream?: boolean;
  /** A stream that brings nothing for so long counts as broken. Default: 10 minutes. */
  stallTimeout?: Duration;
  /**
   * Changes the options of each request's step, which replace the agent's `maxRetries`. Set a `timeout` here, since
   * the agent's own begins anew in each pass. Default: 6 attempts, for a broken connection or stream and the statuses
   * 408, 409, 429 and 5xx, but not for a used-up quota or a context that is too long. `Retry-After` replaces the
   * backoff, up to an hour.
   */
  modelStep?: TryOptions;
  /**
   * The function of the manual tasks for tools that need approval. Their question is JSON with the `tool` and its
   * `arguments`, which are JSON in a string. The answer "yes" or true approves, and any other outcome rejects.
   * Default: "approve".
   */
  approvals?: string;
  /** The time to live of the manual tasks for approvals. A timeout counts as a rejection. Default: the balancer's. */
  approvalTimeout?: Duration;
  /**
   * The signal of a `TaskChatTransport` that this call answers. The output is then for that transport, and no text.
   * Pass each signal "message", one after another, and don't give the transport `fullMessages`.
   */
  replyTo?: { readonly id: string; text(): string };
  /**
   * What a chat's page gets, with the defaults of a plain route, but errors are masked. If `runAgent` does not have
   * it, the page gets no reasoning, files or preliminary results.
   */
  ui?: UiOptions;
}

/** These options of the AI SDK's `toUIMessageStream`. */
export interface UiOptions {
  /** The page gets the model's reasoning. Default: true. */
  sendReasoning?: boolean;
  /** The page gets the sources of a reply. Default: false. */
  sendSources?: boolean;
  /**
   * Returns the text that the page gets for an error. It may get one error several times. Default: "An error
   * occurred.", or "The tool has failed."
   */
  onError?: (error: unknown) => string;
  /** The errors of tools pass `onError` too. If false, the page gets their messages. Default: true. */
  redactToolErrors?: boolean;
  /**
   * Returns metadata for the reply. It gets the parts of each response, and one "start" and one "finish", but no parts
   * for the results of your tools.
   */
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
