// The calls of tools. Each has one outcome, whatever a later deploy makes of its tool.

import { stringifyQuotingBigInts } from "../large-integers.js";
import { isUnexpected } from "../worker/failure.js";
import type { StepKeys, Try } from "../worker/steps/api.js";
import { Suspended } from "../worker/steps/errors.js";
import { derivedName } from "../worker/steps/names.js";
import type { Approvals } from "./approvals.js";
import { apply, belongsTo, watch } from "./changes.js";
import type { ChatOutput } from "./chat-output.js";
import { callerOf, CHILD } from "./child-tool.js";
import { deliver, failure, refusal, STOPPED, thrownOf, type Outcome } from "./outcome.js";
import type { Pass } from "./pass.js";
import { withSignal } from "./reply.js";
import type { Repair, Tool, ToolOptions } from "./settings.js";
import type { Turn } from "./turn.js";
import { flattened, revived, withoutBigInts, type Types } from "./values.js";

const NOT_RUN = refusal("This call of the tool was not run.");
const REMOVED: Tool = { execute: () => deliver(NOT_RUN) };
const ANY_INPUT = {
  "~standard": { version: 1, vendor: "reparto", validate: (value: unknown) => ({ value }) },
};

export class Tools {
  /** Each takes a stand-in out of the tools again. */
  readonly #undo: (() => void)[] = [];

  constructor(
    private readonly pass: Pass,
    private readonly turn: () => Turn,
    private readonly approvals: Approvals,
    private readonly chat?: ChatOutput,
  ) {}

  durable(name: string, tool: Tool): Tool {
    if (!tool.execute) return this.#returning(name, tool);
    const execute = async (input: unknown, options: ToolOptions) => {
      const outcome = await this.#call(name, tool, input, options).catch(this.pass.halt);
      this.chat?.showOutcome(options.toolCallId, outcome);
      return deliver(outcome);
    };
    const toModelOutput = (call: { output: unknown }) => modelOutputOf(tool, call);
    return { ...tool, execute, toModelOutput, needsApproval: this.approvals.ofTool(name, tool) };
  }

  /** Call it after each reply, with the durable tools. For its saved calls, a tool has `execute` if it had then. */
  restoreExecute(tools: Record<string, Tool>): void {
    const turn = this.turn();
    for (const { type, toolName = "", toolCallId = "" } of turn.parts) {
      if (type !== "tool-call" || !Object.hasOwn(tools, toolName)) continue;
      const tool = tools[toolName]!;
      const { execute, needsApproval, toModelOutput } = tool;
      const name = turn.claim(toolName, toolCallId, "restore");
      if (this.pass.has(derivedName(name, "/returned"))) tool.execute = undefined;
      else if (!execute && this.pass.has(name))
        Object.assign(tool, this.durable(toolName, { ...REMOVED, toModelOutput }));
      else continue;
      this.#undo.push(() => Object.assign(tool, { execute, needsApproval, toModelOutput }));
    }
  }

  /** Returns what replaces the agent's `repairToolCall`, which gets the calls that fit no tool. */
  repair(original: Repair | undefined): Repair {
    return async (options) => {
      const { pass } = this;
      const { toolCall, tools, error } = options;
      const name = this.turn().claim(toolCall.toolName, toolCall.toolCallId, "repair");
      const repair = derivedName(name, "/repair");
      const invalid = derivedName(name, "/invalid");
      const wasReturned = pass.has(derivedName(name, "/returned"));
      const wasValid =
        (pass.has(name) || wasReturned) && !pass.has(repair) && !pass.has(invalid) && isJson(toolCall.input);
      let call = wasValid ? toolCall : null;
      if (pass.has(repair) || (original && !wasValid && !pass.has(invalid))) {
        call = await pass
          .step(repair, async () => (await original?.(options)) ?? null)
          .catch((thrown) => (thrown instanceof Suspended ? pass.halt(thrown) : Promise.reject(thrown)));
        if (call) this.turn().repaired.set(call.toolCallId, tools[toolCall.toolName]);
      }
      if (!call) {
        this.turn().invalid.add(name);
        await pass.step(invalid, () => failure(error)).catch(pass.halt);
      } else if (wasValid || (pass.has(name) && !tools[call.toolName]))
        this.#standIn(tools, call.toolName, wasReturned ? {} : REMOVED);
      return call;
    };
  }

  /** Call it before each request, which must not offer them to the model. */
  removeStandIns(): void {
    for (const undo of this.#undo.splice(0).reverse()) undo();
  }

  /** Unless such a tool runs at the provider, its call ends the loop and goes to the handler. That is saved too. */
  #returning(toolName: string, tool: Tool): Tool {
    const onInputAvailable = async (options: ToolOptions) => {
      const { pass } = this;
      const turn = this.turn();
      const name = turn.claim(toolName, options.toolCallId, "return");
      const atProvider = turn.parts.some(
        (part) => part.toolCallId === options.toolCallId && part.providerExecuted,
      );
      if (!atProvider && !pass.has(name))
        await pass.step(derivedName(name, "/returned"), () => {}).catch(pass.halt);
      await tool.onInputAvailable?.(options);
    };
    return { ...tool, onInputAvailable };
  }

  /** Lets a saved call pass although its tool is gone or has another schema, so that the model keeps its outcome. */
  #standIn(tools: Record<string, Tool>, name: string, removed: Tool): void {
    const present = tools[name];
    tools[name] = { ...(present ?? this.durable(name, removed)), inputSchema: ANY_INPUT };
    this.#undo.push(() => {
      if (present) tools[name] = present;
      else delete tools[name];
    });
  }

  async #call(toolName: string, tool: Tool, input: unknown, options: ToolOptions): Promise<Outcome> {
    const { pass } = this;
    const turn = this.turn();
    const id = options.toolCallId;
    const name = turn.claim(toolName, id, "execute");
    const invalid = derivedName(name, "/invalid");
    if (pass.has(invalid) && !turn.invalid.has(name)) return this.#replay(invalid);
    const state = stateOf(options);
    const ownState = belongsTo(state, pass.context) ? state : undefined;
    this.chat?.showIfRepaired({ toolCallId: id, toolName, input }, tool);
    const refusing = this.approvals.refusalOf(name, { id, tool: toolName, input });
    if (pass.has(name) && !pass.hasChild(name)) {
      const replay = refusing.then(() => this.#replay(name, ownState));
      turn.replays.push(replay);
      return replay;
    }
    const refused = await refusing;
    const stop = this.chat?.isCurrentFormat ? this.chat.stop : undefined;
    if (pass.hasChild(name)) return (tool[CHILD] ?? callerOf(toolName))(pass.context, name, input, stop);
    if (pass.has(turn.nextRequest)) return refused ?? NOT_RUN;
    if (refused) return pass.step(name, () => refused);
    if (tool[CHILD]) {
      if (stop && (await stop.isRequested())) return pass.step(name, () => STOPPED);
      return tool[CHILD](pass.context, name, input, stop);
    }
    if (ownState) {
      // The saved changes of the turn's other calls would overwrite this one's.
      await pass.settle();
      await Promise.all(turn.replays);
    }
    const saved = await pass.step(name, (current) => this.#run(toolName, tool, input, options, current), {
      attempts: 1,
    });
    return revived(saved, saved.types);
  }

  /** A tool that ignores the user's stop runs to its end, so that the model knows what it has done. */
  async #run(
    toolName: string,
    tool: Tool,
    input: unknown,
    options: ToolOptions,
    current: Try,
  ): Promise<Outcome> {
    if (!this.chat) return await run(tool, input, options, current);
    const { stop } = this.chat;
    if (await stop.isRequested()) return STOPPED;
    const onYield = this.chat.preliminary(options.toolCallId);
    const outcome = await stop.watch(
      run(tool, input, withSignal(options, stop.signal), { ...current, onYield }),
    );
    const wasAborted = stop.signal.aborted && outcome.error?.name === "AbortError";
    if (wasAborted) return { ...outcome, ...STOPPED };
    // The page gets only a mask, so nobody else would report this error.
    if (outcome.error) this.pass.log(`the tool ${toolName} has failed: ${String(thrownOf(outcome.error))}`);
    return outcome;
  }

  async #replay(name: string, state?: object): Promise<Outcome> {
    const saved: Outcome = await this.pass.step(name, () => NOT_RUN);
    const outcome = revived(saved, saved.types);
    if (state && outcome.changes) apply(outcome.changes, state);
    return outcome;
  }
}

/** Calls a tool, and returns its outcome in the saved form. */
async function run(
  tool: Tool,
  input: unknown,
  options: ToolOptions,
  { signal, stepKey, onYield }: Try & Partial<StepKeys> & { onYield?: (output: unknown) => void },
): Promise<Outcome> {
  const changesSoFar = watch(stateOf(options));
  let outcome: Outcome;
  try {
    outcome = {
      output: await lastOf(tool.execute!(input, withSignal({ ...options, stepKey }, signal)), onYield),
    };
  } catch (error) {
    if (signal.aborted || !isUnexpected(error)) throw error;
    outcome = failure(error);
  }
  const types: Types = [];
  const changes = changesSoFar();
  // Otherwise the result goes into the messages, which must be JSON.
  if (tool.toModelOutput) outcome.output = flattened(outcome.output, types, ["output"]);
  if (changes.length > 0) outcome.changes = flattened(changes, types, ["changes"]) as typeof changes;
  return types.length > 0 ? { ...outcome, types } : outcome;
}

/** Converts a tool's result as the AI SDK does, but with strings for bigints, which no provider can send. */
async function modelOutputOf(tool: Tool, call: { output: unknown }): Promise<unknown> {
  if (tool.toModelOutput) return withoutBigInts(await tool.toModelOutput(call));
  const { output = null } = call;
  if (typeof output === "string") return { type: "text", value: output };
  return { type: "json", value: JSON.parse(stringifyQuotingBigInts(output)) };
}

/** Returns the tool's context, which has another name in each version. */
function stateOf(options: ToolOptions): unknown {
  return options.context ?? options.experimental_context;
}

/** A tool may yield preliminary results. */
async function lastOf(result: unknown, onYield?: (output: unknown) => void): Promise<unknown> {
  if (!(Symbol.asyncIterator in Object(result))) return result;
  let last: unknown;
  for await (const value of result as AsyncIterable<unknown>) {
    last = value;
    onYield?.(value);
  }
  return last;
}

function isJson(input: string): boolean {
  try {
    JSON.parse(input.trim() || "{}");
    return true;
  } catch {
    return false;
  }
}
