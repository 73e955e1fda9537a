// Agents after the patterns in the AI SDK's manual, on the providers' real clients.

import { createAnthropic } from "@ai-sdk/anthropic";
import { createOpenAI, openai } from "@ai-sdk/openai";
import { createOpenAICompatible } from "@ai-sdk/openai-compatible";
import { runAgent } from "@reparto/sdk/ai";
import type { TaskContext } from "@reparto/sdk/node";
import * as ai7 from "ai";
import * as ai6 from "ai-6";
import { createAnthropic as createAnthropic6 } from "ai-6-anthropic";
import { createOpenAI as createOpenAI6, openai as openai6 } from "ai-6-openai";
import { createOpenAICompatible as createOpenAICompatible6 } from "ai-6-openai-compatible";
import { z } from "zod";
import type { Answer } from "./providers.js";

export const API_KEY = "sk-not-for-the-store";
export const APIS = ["chat", "responses", "messages"] as const;
export type Api = (typeof APIS)[number] | "compatible";

const CLIENTS_6 = { anthropic: createAnthropic6, openai: createOpenAI6, compatible: createOpenAICompatible6 };
const CLIENTS_7 = { anthropic: createAnthropic, openai: createOpenAI, compatible: createOpenAICompatible };

/** Returns a model of the provider's client for that version of the AI SDK. Like `Sdk`, it has the types of 6. */
export function modelAt(version: number, api: Api, baseURL: string) {
  const clients = (version === 6 ? CLIENTS_6 : CLIENTS_7) as typeof CLIENTS_6;
  const options = { baseURL, apiKey: API_KEY };
  if (api === "compatible") return clients.compatible({ ...options, name: "local" })("m");
  return api === "messages"
    ? clients.anthropic(options)("claude-sonnet-4-5")
    : clients.openai(options)[api]("gpt-4.1");
}

export type Sdk = typeof ai6;
type Model = ReturnType<typeof modelAt>;
type Result = Awaited<ReturnType<ai6.ToolLoopAgent["generate"]>>;
type Effect = (what: unknown) => string;

export const inputSchema = z.object({ amount: z.number().optional() });
export const schema = z.object({ city: z.string() });
export const PROMPT = { prompt: "Hello" };
export const DONE = { text: "It is done." };
export const PAY: Answer = { text: "One moment. ", calls: [["pay", { amount: 40 }]] };

class Cart {
  items: { amount?: number; at: Date }[] = [];
  tags = new Set<string>();
  coupon? = "unused";
}

/** Returns the settings of tools that share a cart. `beforeAdding` may interrupt a call. */
export function shop(effect: Effect, beforeAdding?: (amount?: number) => void) {
  const state = { cart: new Cart(), apiKey: API_KEY, database: { query() {} } };
  type Options = { context?: typeof state; experimental_context?: typeof state };
  const add = ({ amount }: { amount?: number }, options: Options) => {
    beforeAdding?.(amount);
    const { cart } = (options.context ?? options.experimental_context)!;
    cart.items.push({ amount, at: new Date(5) });
    cart.tags.add("gift");
    delete cart.coupon;
  };
  const { cart } = state;
  const { items, tags } = cart;
  const order = () => effect([items.map(({ amount, at }) => [amount, at.getTime()]), [...tags], cart.coupon]);
  const tools = { add: { inputSchema, execute: add }, order: { inputSchema, execute: order } };
  return { tools, experimental_context: state, toolsContext: { add: state, order: state } };
}
export const SHOPPING: Answer[] = [
  { calls: [1, 2].map((amount) => ["add", { amount }]) },
  { calls: [["order"]] },
  DONE,
];

interface Given {
  ai: Sdk;
  model: Model;
  effect: Effect;
  pay: object;
  /** A step of the handler's own, as the guide demands for the effects of callbacks. */
  once(name: string, work: () => string | Promise<string>): Promise<string>;
  /** The tests approve each call, so the bare agent need not ask. */
  needsApproval: boolean;
}

type Step = Parameters<ai6.PrepareStepFunction>[0];

interface Scenario {
  answers: Answer[];
  /** Beside a model and the tool "pay". */
  settings?(given: Given): object;
  call?: object;
  only?: Api;
  /** The first version that has the feature. */
  since?: number;
  /** The version of the AI SDK whose providers make the model, if it is not that of the agent. */
  modelVersion?: number;
}

export const scenarios: Record<string, Scenario> = {
  "parallel calls, with thinking": { answers: [{ thinking: "Hm.", calls: [["pay"], ["pay"]] }, PAY, DONE] },
  "an unknown tool and an invalid input": {
    answers: [{ calls: [["lend"], ["pay", { amount: "all" }]] }, DONE],
  },
  "tools that throw": {
    answers: [{ calls: [0, 1, 2].map((amount) => ["pay", { amount }]) }, DONE],
    settings: () => {
      const thrown = [new RangeError("too much"), "closed", { code: 7 }];
      return { tools: { pay: { inputSchema, execute: ({ amount = 0 }) => Promise.reject(thrown[amount]) } } };
    },
  },
  "a repaired call": {
    answers: [{ calls: [["pay", { amount: "all" }]] }, DONE],
    settings: ({ effect }) => ({
      experimental_repairToolCall: ({ toolCall }: { toolCall: object }) => ({
        ...toolCall,
        input: effect({ amount: 9 }),
      }),
    }),
  },
  "a context that tools change": { answers: SHOPPING, settings: ({ effect }) => shop(effect) },
  "bytes and a date for toModelOutput": {
    answers: [PAY, DONE],
    settings: ({ ai }) => {
      const pay = ai.tool({
        inputSchema,
        execute: () => ({ receipts: [Buffer.from([0, 255])], at: new Date(5) }),
        toModelOutput: ({ output }) => ({
          type: "text",
          value: output.receipts[0]!.toString("hex") + output.at.getTime(),
        }),
      });
      return { tools: { pay } };
    },
  },
  "structured output": {
    answers: [PAY, { text: '{"city": "Rome"}' }],
    settings: ({ ai }) => ({ output: ai.Output.object({ schema }) }),
  },
  "a tool without execute": { answers: [PAY], settings: () => ({ tools: { pay: { inputSchema } } }) },
  "prepareStep and stopWhen": {
    answers: [PAY, PAY],
    settings: ({ ai }) => ({
      stopWhen: ai.stepCountIs(2),
      prepareStep: ({ stepNumber = 0 }) => (stepNumber ? { toolChoice: "required" } : undefined),
    }),
  },
  "middleware that redacts": {
    answers: [{ text: "The PIN is 1234." }],
    settings: ({ model, ai }) => ({ model: redacting(ai, model) }),
  },
  "middleware of version 6": {
    modelVersion: 6,
    only: "chat",
    answers: [{ text: "The PIN is 1234." }],
    settings: ({ model }) => ({ model: redacting(ai6, model) }),
  },
  "a subclass that redacts": {
    only: "chat",
    answers: [{ text: "The PIN is 1234." }],
    settings: ({ model, ai }) => ({
      model: Object.assign(Object.create(model), { doGenerate: redacting(ai, model).doGenerate }),
    }),
  },
  "built-in middleware": {
    only: "chat",
    answers: [PAY, { text: "<think>Hm.</think>Paid." }],
    settings: ({ ai, model }) => {
      const middleware = [
        ai.extractReasoningMiddleware({ tagName: "think" }),
        ai.defaultSettingsMiddleware({ settings: { temperature: 0.5 } }),
      ];
      return { model: ai.wrapLanguageModel({ model, middleware }) };
    },
  },
  "a client that does not ask for a stream's usage": { only: "compatible", answers: [PAY, DONE] },
  "a server without finish reasons": { only: "chat", answers: [{ ...DONE, lacks: ["finish reason"] }] },
  "an approval after changes of the context": {
    answers: SHOPPING,
    settings: ({ effect, needsApproval }) => {
      const settings = shop(effect);
      Object.assign(settings.tools.order, { needsApproval: () => needsApproval });
      return settings;
    },
  },
  "an approval in the given messages": {
    only: "chat",
    answers: [DONE],
    settings: ({ pay }) => ({ tools: { pay: { ...pay, needsApproval: true } } }),
    call: {
      messages: [
        { role: "user", content: "Pay twice" },
        {
          role: "assistant",
          content: ["yes", "no"].flatMap((id) => [
            { type: "tool-call", toolCallId: id, toolName: "pay", input: { amount: id.length } },
            { type: "tool-approval-request", toolCallId: id, approvalId: id },
          ]),
        },
        {
          role: "tool",
          content: ["yes", "no"].map((id) => ({
            type: "tool-approval-response",
            approvalId: id,
            approved: id === "yes",
          })),
        },
      ],
    },
  },
  "a policy that approves and denies": {
    since: 7,
    answers: [{ calls: [1, 900].map((amount) => ["pay", { amount }]) }, DONE],
    settings: () => ({
      toolApproval: {
        pay: ({ amount = 0 }) => (amount > 50 ? { type: "denied", reason: "Too much." } : "approved"),
      },
    }),
  },
  "call options, and retrieval in prepareCall": {
    only: "chat",
    answers: [PAY, DONE],
    call: { ...PROMPT, options: { city: "Rome" } },
    settings: ({ effect, once }) => ({
      callOptionsSchema: schema,
      prepareCall: async ({ options, ...rest }: { options: object }) => ({
        ...rest,
        instructions: await once("retrieve", () => effect(options)),
      }),
    }),
  },
  "a summary in prepareStep": {
    only: "chat",
    answers: [PAY, { text: "40 were paid." }, PAY, DONE],
    settings: ({ ai, model, once }) => ({
      async prepareStep({ stepNumber, messages }: Step) {
        if (stepNumber !== 1) return undefined;
        const content = await once("summary", async () => (await ai.generateText({ model, messages })).text);
        return { model, messages: [{ role: "user", content }] };
      },
    }),
  },
  "tools by phase, and a call of an inactive one": {
    only: "chat",
    answers: [PAY, { calls: [["pay"], ["mail"]] }, DONE],
    settings: ({ pay }) => ({
      tools: { pay, mail: pay },
      prepareStep: ({ stepNumber }: Step) => ({ activeTools: [stepNumber ? "mail" : "pay"] }),
    }),
  },
  "a budget of tokens": {
    answers: [PAY, PAY],
    settings: () => ({
      stopWhen: ({ steps }: Step) => steps.reduce((sum, { usage }) => sum + usage.totalTokens!, 0) > 9,
    }),
  },
  "forced calls until one says done": {
    only: "chat",
    answers: [PAY, { calls: [["pay"], ["done"]] }],
    settings: ({ pay }) => ({ toolChoice: "required", tools: { pay, done: { inputSchema } } }),
  },
  "a subagent that reports its progress": {
    only: "responses",
    answers: [{ calls: [["delegate"]] }, PAY, { text: "Paid." }, DONE],
    settings: ({ ai, model, pay }) => {
      const delegate = ai.dynamicTool({
        inputSchema,
        async *execute(_, { abortSignal, messages }) {
          yield "working";
          const clerk = new ai.ToolLoopAgent({ model, tools: { pay } } as never);
          yield (await clerk.generate({ messages, abortSignal })).text;
        },
      });
      return { tools: { delegate } };
    },
  },
  "images in the prompt and in a result": {
    only: "responses",
    answers: [PAY, DONE],
    call: {
      messages: [
        { role: "user", content: [{ type: "file", mediaType: "image/png", data: Uint8Array.of(1) }] },
      ],
    },
    settings: ({ ai, pay }) => {
      const image = (data: string) =>
        ai === ai6 ? { type: "image-data", data } : { type: "file", data: { type: "data", data } };
      const toModelOutput = ({ output = "" }) => ({
        type: "content",
        value: [{ ...image(btoa(output)), mediaType: "image/png" }],
      });
      return { tools: { pay: { ...pay, toModelOutput } } };
    },
  },
  "a schema that transforms, and results that JSON changes": {
    only: "responses", // "chat" runs with checkReplay, which reports such results
    answers: [{ calls: [0, 1, 2, 3].map((amount) => ["pay", { amount }]) }, DONE],
    settings: ({ needsApproval }) => {
      const results = [undefined, null, { at: new Date(5), none: undefined }, { mean: NaN }];
      const transforming = z.object({ amount: z.number().transform((ms) => new Date(ms)) });
      const execute = ({ amount }: { amount: Date }) => results[amount.getTime()];
      return { tools: { pay: { inputSchema: transforming, needsApproval, execute } } };
    },
  },
  "one call at a time, with refined input": {
    since: 7,
    only: "chat",
    answers: SHOPPING,
    settings: ({ effect }) => ({
      ...shop(effect),
      toolCallConcurrency: 1,
      experimental_refineToolInput: { add: ({ amount = 0 }) => ({ amount: 100 * amount }) },
    }),
  },
  "contexts that prepareStep replaces": {
    since: 7,
    only: "chat",
    answers: [PAY, PAY, DONE],
    settings: ({ effect }) => {
      const pay = ai7.tool({
        inputSchema,
        contextSchema: schema,
        description: ({ context }) => `Pays in ${context.city}`,
        execute: (_, { context }) => effect(context),
      });
      const prepareStep = ({ runtimeContext: { route } }: { runtimeContext: { route: string[] } }) => ({
        runtimeContext: { route: route.slice(1) },
        toolsContext: { pay: { city: route[0] } },
      });
      return { tools: { pay }, runtimeContext: { route: ["Rome", "Oslo", "Lima"] }, prepareStep };
    },
  },
  "a tool that must be searched first": {
    since: 7,
    only: "chat",
    answers: [PAY, { calls: [["search", { query: "pay" }]] }, PAY, DONE],
    settings: ({ pay }) => ({ tools: { search: ai7.toolSearch(), pay: { ...pay, deferLoading: true } } }),
  },
  "partial images": {
    only: "responses",
    answers: [{ image: "BBBB", ...DONE }],
    settings: ({ ai }) => {
      const { tools } = ai === ai6 ? openai6 : openai;
      return { tools: { image_generation: tools.imageGeneration({ partialImages: 1 }) } };
    },
  },
};

function redacting(ai: Sdk, model: Model) {
  const wrapGenerate: ai6.LanguageModelMiddleware["wrapGenerate"] = async ({ doGenerate }) => ({
    ...(await doGenerate()),
    content: [{ type: "text", text: "Redacted." }],
  });
  return ai.wrapLanguageModel({ model, middleware: { specificationVersion: "v3", wrapGenerate } });
}

function summaryOf({ steps, totalUsage, finishReason, text }: Result) {
  const turns = steps.map((step) => [
    step.content.map(({ type }) => type),
    step.toolResults.map((r) => r.output),
  ]);
  const said = steps.map((step) => step.text).join("");
  return { turns, finishReason, text, said, tokens: totalUsage.totalTokens };
}

export interface Case {
  name: string;
  version: number;
  api: Api;
}

/** Runs a scenario against the provider at `url`: with the adapter if there is a context, and otherwise bare. */
export async function play(
  { name, version, api }: Case,
  url: string,
  record: (effect: string) => void,
  context?: TaskContext,
) {
  const ai = (version === 6 ? ai6 : ai7) as Sdk;
  const { settings, call = PROMPT, modelVersion = version } = scenarios[name]!;
  const model = modelAt(modelVersion, api, url);
  const effect: Effect = (what) => {
    record(JSON.stringify(what));
    return JSON.stringify(what);
  };
  const pay = { inputSchema, execute: (input: object) => effect(input) };
  const once: Given["once"] = async (step, work) => (context ? context.step(step, work) : work());
  const given = { ai, model, effect, pay, once, needsApproval: !!context };
  const agent = new ai.ToolLoopAgent({ model, tools: { pay }, ...settings?.(given) } as never);
  return summaryOf(
    await (context ? runAgent(context, "a", agent, call as never) : agent.generate(call as never)),
  );
}
