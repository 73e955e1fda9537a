import { quote } from "../check.js";
import { Suspended } from "../worker/steps/errors.js";
import { Approvals } from "./approvals.js";
import type { ChatOutput } from "./chat-output.js";
import { countingTokens } from "./models.js";
import type { Pass } from "./pass.js";
import type { Model, Request } from "./reply.js";
import { Requests } from "./requests.js";
import type { AgentOptions, Settings } from "./settings.js";
import { Tools } from "./tools.js";
import { Turn } from "./turn.js";
import { mapValues } from "./values.js";

/** One pass through the loop of an agent. It turns requests, tools and approvals into calls of the context. */
export class Agent {
  readonly #requests: Requests;
  readonly #approvals: Approvals;
  readonly #tools: Tools;
  #turn: Turn;

  constructor(
    private readonly pass: Pass,
    name: string,
    options: AgentOptions,
    private readonly chat?: ChatOutput,
  ) {
    this.#turn = new Turn(name);
    this.#requests = new Requests(pass, options, chat);
    this.#approvals = new Approvals(pass, () => this.#turn, options);
    this.#tools = new Tools(pass, () => this.#turn, this.#approvals);
  }

  /** Returns the result of a loop with the adapted settings. */
  async finish(loop: PromiseLike<unknown>): Promise<unknown> {
    try {
      return await Promise.race([loop, this.pass.halted]);
    } catch (error) {
      this.#requests.addCause(error);
      throw error;
    }
  }

  /** Returns the settings with a durable model and durable tools. */
  adapt(settings: Settings): Settings {
    const { tools = {}, toolApproval, prepareStep = settings.experimental_prepareStep } = settings;
    const repair = this.#tools.repair(settings.repairToolCall ?? settings.experimental_repairToolCall);
    const adapted: Settings = {
      ...settings,
      model: countingTokens(settings.model),
      maxRetries: 0,
      tools: mapValues(tools, (tool, name) => this.#tools.durable(name, tool)),
      ...(toolApproval && { toolApproval: this.#approvals.ofAgent(settings) }),
      repairToolCall: repair,
      experimental_repairToolCall: repair,
      prepareStep: async (step) => {
        this.#tools.removeStandIns();
        this.chat?.note(step);
        const prepared = await prepareStep?.(step);
        return { ...prepared, model: this.#model(countingTokens(prepared?.model) ?? step.model, adapted) };
      },
    };
    return adapted;
  }

  #model(model: Model | string, { output, tools = {} }: Settings): Model {
    if (typeof model === "string")
      throw new TypeError(`invalid model ${quote(model)} from prepareStep: return gateway(${quote(model)})`);
    const doGenerate = async (request: Request) => {
      try {
        const reply = await this.#requests.reply(this.#turn.nextRequest, model, request, output);
        this.#turn = this.#turn.next(reply.content);
        this.#tools.restoreExecute(tools);
        return reply;
      } catch (error) {
        if (error instanceof Suspended) return this.pass.halt(error);
        throw error;
      }
    };
    // A model may have getters that read its private fields.
    return new Proxy({} as Model, {
      get: (_, key) => (key === "doGenerate" ? doGenerate : Reflect.get(model, key)),
    });
  }
}
