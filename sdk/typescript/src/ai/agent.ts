import { ownMessage } from "../causes.js";
import { quote } from "../check.js";
import { json } from "../json.js";
import type { Duration } from "../time.js";
import { cut } from "../worker/cut.js";
import { isUnexpected } from "../worker/failure.js";
import type { RunContext, StepKeys, Try, TryOptions } from "../worker/steps/api.js";
import { ChildFailed, Suspended } from "../worker/steps/errors.js";
import { CHILD, type CallChild, type Outcome } from "./child-tool.js";
import { collect, isTemporary, restored, savable } from "./reply.js";
import type { Model, Part, Reply, Request } from "./reply.js";

const MODEL_ATTEMPTS = 6;
const TOOL_NAME_BYTES = 64;
const APPROVING = /^\s*(yes|"yes"|true)\s*$/i;

export interface AgentOptions {
  /** Emit the model's text as the task's output. Default: true. */
  stream?: boolean;
  /**
   * Changes the options of each request's step, which replace the agent's `maxRetries`. Default: 6 attempts, for a
   * broken connection or stream and the statuses 408, 409, 429 and 5xx.
   */
  modelStep?: TryOptions;
  /**
   * The function of the manual tasks for tools that need approval. The answer "yes" or true approves, and any other
   * outcome rejects. Default: "approve".
   */
  approvals?: string;
  /** The time to live of these tasks. Default: the balancer's. */
  approvalTimeout?: Duration;
}

type ToolOptions = Request & { toolCallId: string };
type Rule = (input: unknown, options: ToolOptions) => unknown;
type CommonRule = (options: { toolCall: { toolName: string; toolCallId: string } }) => unknown;
type PrepareStep = (step: { model: Model }) => Promise<{ model?: Model | string } | undefined>;

interface Tool {
  execute?(input: unknown, options: ToolOptions): unknown;
  needsApproval?: boolean | Rule;
  [CHILD]?: CallChild;
}

/** What the adapter reads or replaces of an agent's settings. */
export interface Settings {
  model?: unknown;
  tools?: Record<string, Tool>;
  maxRetries?: number;
  /** Only in version 7. It overrides the `needsApproval` of tools. */
  toolApproval?: CommonRule | Record<string, unknown>;
  prepareCall?(settings: Settings): Promise<Settings | undefined>;
  prepareStep?: PrepareStep;
  experimental_prepareStep?: PrepareStep;
}

/** One pass through the loop of an agent. It turns requests, tools and approvals into calls of the context. */
export class Agent {
  /** Rejects with an error that must reach the handler, and not the model or the agent's callbacks. */
  readonly halted: Promise<never>;
  #reject!: (error: unknown) => void;
  /** The number of the latest request, from 0. */
  #turn = -1;
  /** The content of its reply. */
  #parts: Part[] = [];
  /** The names that this turn has used. Some providers give all calls one ID. */
  readonly #used = new Set<string>();
  /** The IDs of this turn's calls that need approval. */
  readonly #held = new Set<string>();

  constructor(
    private readonly context: RunContext,
    private readonly name: string,
    private readonly options: AgentOptions,
  ) {
    this.halted = new Promise((_, reject) => (this.#reject = reject));
  }

  /** Returns the settings with a durable model and durable tools. */
  adapt(settings: Settings): Settings {
    const { tools = {}, toolApproval, prepareStep = settings.experimental_prepareStep } = settings;
    return {
      ...settings,
      maxRetries: 0,
      tools: mapValues(tools, (tool, name) => this.#tool(name, tool)),
      ...(toolApproval && { toolApproval: this.#rules(toolApproval, tools) }),
      prepareStep: async (step) => {
        const prepared = await prepareStep?.(step);
        return { ...prepared, model: this.#model(prepared?.model ?? step.model) };
      },
    };
  }

  #model(model: Model | string): Model {
    if (typeof model === "string")
      throw new TypeError(`invalid model ${quote(model)} from prepareStep: return gateway(${quote(model)})`);
    const doGenerate = (request: Request) =>
      this.#request(model, request).catch((error: unknown) => {
        if (error instanceof Suspended) return this.#halt(error);
        throw error;
      });
    // A model may have getters that read its private fields.
    return new Proxy({} as Model, {
      get: (_, key) => (key === "doGenerate" ? doGenerate : Reflect.get(model, key)),
    });
  }

  async #request(model: Model, request: Request): Promise<Reply> {
    const { step, emit } = this.context;
    const { stream = true, modelStep } = this.options;
    const send = async ({ signal }: Try) => {
      const sent = withSignal(request, signal);
      if (!stream) return savable(await model.doGenerate(sent));
      return savable(await collect((await model.doStream(sent)).stream, emit));
    };
    const retryOn = (error: unknown) => !request.abortSignal?.aborted && isTemporary(error);
    this.#turn++;
    const tries = { attempts: MODEL_ATTEMPTS, retryOn, ...modelStep };
    const reply = restored((await step(`${this.name}/${this.#turn}/model`, send, tries)) as Reply);
    this.#parts = reply.content;
    this.#used.clear();
    this.#held.clear();
    return reply;
  }

  #tool(name: string, tool: Tool): Tool {
    if (!tool.execute) return tool; // it runs at the provider, or it ends the loop
    const execute = async (input: unknown, options: ToolOptions) => {
      const { output, error } = await this.#call(name, tool, input, options).catch((e) => this.#halt(e));
      if (error) throw Object.assign(new Error(), error);
      return output;
    };
    return { ...tool, execute, needsApproval: tool.needsApproval && this.#rule(name, tool.needsApproval) };
  }

  async #call(toolName: string, tool: Tool, input: unknown, options: ToolOptions): Promise<Outcome> {
    const name = this.#claim(toolName, options.toolCallId, "");
    if (this.#held.has(options.toolCallId) && !(await this.#ask(`${name}/approval`, toolName, input)))
      return { error: { name: "Error", message: "This call of the tool was not approved." } };
    if (tool[CHILD]) return tool[CHILD](this.context, name, input);
    const run = async ({ signal, stepKey }: Try & Partial<StepKeys>): Promise<Outcome> => {
      try {
        return { output: await lastOf(tool.execute!(input, withSignal({ ...options, stepKey }, signal))) };
      } catch (error) {
        if (signal.aborted || !isUnexpected(error)) throw error;
        return { error: { name: String(Object(error).name ?? "Error"), message: ownMessage(error) } };
      }
    };
    return await this.context.step(name, run, { attempts: 1 });
  }

  async #ask(name: string, tool: string, input: unknown): Promise<boolean> {
    const { approvals = "approve", approvalTimeout: timeToLive } = this.options;
    const question = json({ tool, arguments: json(input) });
    try {
      const answer = await this.context.call(name, approvals, question, { manual: true, timeToLive });
      return APPROVING.test(new TextDecoder().decode(answer.bytes()));
    } catch (error) {
      if (error instanceof ChildFailed) return false;
      throw error;
    }
  }

  #rules(
    rules: NonNullable<Settings["toolApproval"]>,
    tools: Record<string, Tool>,
  ): Settings["toolApproval"] {
    if (typeof rules !== "function")
      return mapValues(rules, (rule, name) => (rule && tools[name]?.execute ? this.#rule(name, rule) : rule));
    return (options) => {
      const { toolName, toolCallId } = options.toolCall;
      if (!tools[toolName]?.execute) return rules(options);
      return this.#rule(toolName, () => rules(options))(undefined, { toolCallId });
    };
  }

  /**
   * Returns a rule that never stops the loop for an approval, and holds the call instead. A function decides in a
   * step, because a replay that decided otherwise would run a tool that was rejected.
   */
  #rule(toolName: string, rule: unknown): Rule {
    return async (input, options) => {
      let status = rule;
      if (typeof rule === "function") {
        const name = this.#claim(toolName, options.toolCallId, "/needs-approval");
        status = await this.context.step(name, () => rule(input, options)).catch((e) => this.#halt(e));
      }
      if (this.#turn < 0) return status; // the given messages have the answer
      const type = Object(status).type ?? status;
      if (!type || ["not-applicable", "approved", "denied"].includes(type)) return status;
      this.#held.add(options.toolCallId);
      return undefined;
    };
  }

  /** Returns a name by the call's position in the reply, or by its ID if the given messages have the call. */
  #claim(toolName: string, id: string, suffix: string): string {
    const nameAt = (place: unknown) =>
      `${this.name}/${this.#turn}/${cut(toolName, TOOL_NAME_BYTES)}/${place}${suffix}`;
    const position = this.#parts.findIndex(
      (part, i) => part.toolCallId === id && part.toolName === toolName && !this.#used.has(nameAt(i)),
    );
    const name = nameAt(position < 0 ? id : position);
    this.#used.add(name);
    return name;
  }

  /** The AI SDK would catch the error and go on, so it gets a promise that never settles. */
  #halt(error: unknown): Promise<never> {
    this.#reject(error);
    return new Promise(() => {});
  }
}

function withSignal<Options extends Request>(options: Options, signal: AbortSignal): Options {
  const { abortSignal } = options;
  return { ...options, abortSignal: abortSignal ? AbortSignal.any([abortSignal, signal]) : signal };
}

/** A tool may yield preliminary results. */
async function lastOf(result: unknown): Promise<unknown> {
  if (!(Symbol.asyncIterator in Object(result))) return result;
  let last: unknown;
  for await (const value of result as AsyncIterable<unknown>) last = value;
  return last;
}

function mapValues<From, To>(record: Record<string, From>, convert: (value: From, key: string) => To) {
  return Object.fromEntries(Object.entries(record).map(([key, value]) => [key, convert(value, key)]));
}
