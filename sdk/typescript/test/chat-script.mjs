// The agent of the chat's tests. The user's last text chooses the model's responses.

import { runAgent } from "@reparto/sdk/ai";
import { z } from "zod";
import { calls, says, scriptedModel } from "./scripted-model.mjs";

/** The model waits here until the test releases it. */
const HOLD = { type: "hold" };
/** The first request that gets here is refused. */
const REFUSE_ONCE = { type: "refuse" };

const providerMetadata = { test: { signature: "s" } };
const done = says("Done.");
const streamed = (toolName, n) => [
  { type: "tool-input-start", id: toolName, toolName },
  { type: "tool-input-delta", id: toolName, delta: '{"n":' },
  { type: "tool-input-delta", id: toolName, delta: `${n}}` },
  { type: "tool-input-end", id: toolName },
  { ...calls(toolName, { n }), providerMetadata },
];
const thinking = [
  { type: "reasoning-start", id: "r" },
  { type: "reasoning-delta", id: "r", delta: "Hm." },
  { type: "reasoning-end", id: "r", providerMetadata },
];
const atProvider = { providerExecuted: true, dynamic: true };

export const MOMENTS = [[...thinking, ...says("One ", "two."), ...streamed("find", 1)], done];

const RESPONSES = {
  "text around calls": [
    [...says("Be", "fore."), ...streamed("find", 1), ...says("After."), calls("mail")],
    done,
  ],
  "reasoning, sources and a file": [
    [
      ...thinking,
      { type: "source", sourceType: "url", id: "u", url: "https://example.com/", title: "Example" },
      { type: "source", sourceType: "document", id: "d", mediaType: "text/plain", title: "Terms" },
      { type: "file", mediaType: "image/png", data: "AAAA" },
      ...says("\ud83d", "\ude00"),
    ],
  ],
  "a dynamic tool": [streamed("plugin", 2), done],
  "a tool that fails": [[calls("broken"), calls("find")], done],
  "invalid calls": [[calls("find", { n: "x" }), calls("invented")], done],
  "a repaired call": [[calls("find", { n: "seven" })], done],
  "long results in parallel": [[calls("long", {}, "a"), calls("long", {}, "b")], done],
  "one ID for all calls": [[calls("find", { n: 1 })], [calls("find", { n: 2 })], done],
  "a tool at the provider": [
    [
      { ...calls("web"), ...atProvider },
      { type: "tool-result", toolCallId: "web", toolName: "web", result: ["hit"], ...atProvider },
      ...done,
    ],
  ],
  rules: [[calls("find"), calls("mail")], done],
  pay: [[...says("Wait."), calls("pay"), calls("find")], done],
  "pay twice": [
    [calls("pay", { n: 1 }, "a"), calls("pay", { n: 2 }, "b")],
    [calls("pay", { n: 3 }, "c")],
    done,
  ],
  child: [[calls("child")], [calls("mail")], done],
  locate: [[calls("locate")]],
  silent: [[HOLD, calls("mail")], done],
  writing: [[...says("Half ", "whole.").toSpliced(2, 0, HOLD), calls("mail")], done],
  "slow tool": [[calls("slow")], [calls("mail")], done],
  "later turn": [[calls("find")], [...says("Half "), HOLD, calls("mail")], done],
  refused: [[REFUSE_ONCE, ...done]],
  "mail, then refused": [[calls("mail")], [REFUSE_ONCE, ...done]],
  moments: MOMENTS.map((parts) => parts.flatMap((part) => [HOLD, part])),
};

/** An agent, and what it has done. */
export class Script {
  /** @type {unknown[]} */
  prompts = [];
  /** @type {string[]} */
  effects = [];
  /** @type {(() => void)[]} Each releases a model or a tool. */
  held = [];
  holds = true;
  #hasRefused = false;

  agent(ai, owner, settings = {}) {
    const inputSchema = z.object({ n: z.number().default(0) });
    const acting = (name) => ({
      inputSchema,
      execute: ({ n }) => (this.effects.push(`${name} for ${owner}`), { name, n }),
    });
    const hold = (signal) => this.#hold(signal);
    const tools = {
      find: { ...acting("find"), title: "Find", metadata: { icon: "lens" } },
      mail: acting("mail"),
      pay: { ...acting("pay"), needsApproval: true },
      plugin: ai.dynamicTool(acting("plugin")),
      broken: { inputSchema, execute: () => Promise.reject(new Error("out of stock")) },
      long: { inputSchema, execute: () => "é".repeat(30_000) },
      locate: { inputSchema },
      slow: {
        inputSchema,
        async *execute(_, { abortSignal }) {
          yield "begun";
          await hold(abortSignal);
          yield "ended";
        },
      },
    };
    return new ai.ToolLoopAgent({
      model: scriptedModel((_, request) => this.#respond(request)),
      experimental_repairToolCall: ({ toolCall }) =>
        toolCall.input.includes("seven") ? { ...toolCall, input: '{"n":7}' } : null,
      onError() {},
      ...settings,
      tools: { ...tools, ...settings.tools },
    });
  }

  #respond({ prompt, abortSignal }) {
    this.prompts.push(prompt);
    const asked = prompt.findLastIndex(({ role }) => role === "user");
    const { text } = prompt[asked].content.at(-1);
    const turn = prompt.slice(asked).filter(({ role }) => role === "assistant").length;
    const parts = RESPONSES[text]?.[turn] ?? says(`Reply ${this.prompts.length} `, `to ${text}.`);
    if (parts[0] === REFUSE_ONCE && !this.#hasRefused) {
      this.#hasRefused = true;
      throw Object.assign(new Error("bad request"), { statusCode: 400, isRetryable: false });
    }
    return this.#stream(parts, abortSignal);
  }

  async *#stream(parts, signal) {
    for (const part of parts) {
      if (part === HOLD) await this.#hold(signal);
      else if (part !== REFUSE_ONCE) yield part;
    }
  }

  async #hold(signal) {
    if (!this.holds) return;
    let abort;
    await new Promise((resolve, reject) => {
      this.held.push(resolve);
      abort = () => reject(signal.reason);
      signal?.addEventListener("abort", abort);
    });
    signal?.removeEventListener("abort", abort);
  }
}

/** Returns a handler with a loop of its own, as the manual of 0.6.0 shows it. */
export function ownLoop(agent) {
  return async (_, context) => {
    const messages = [];
    for (let turn = 0; ; turn++) {
      const replyTo = await context.receive(`message/${turn}`, "message");
      messages.push({ role: "user", content: replyTo.text() });
      const result = await runAgent(context, `agent/${turn}`, agent, { messages }, { replyTo });
      messages.push(...(result.responseMessages ?? result.response.messages));
    }
  };
}
