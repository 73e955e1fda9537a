// Which calls of tools need a person's approval. What an earlier pass has decided outranks today's rules.

import { json } from "../json.js";
import { ChildFailed } from "../worker/steps/errors.js";
import { derivedName } from "../worker/steps/names.js";
import type { Pass } from "./pass.js";
import type { AgentOptions, Rule, Settings, Tool } from "./settings.js";
import type { Turn } from "./turn.js";
import { mapValues } from "./values.js";

const APPROVING = /^\s*(yes|"yes"|true)\s*$/i;

export class Approvals {
  constructor(
    private readonly pass: Pass,
    private readonly turn: () => Turn,
    private readonly options: AgentOptions,
  ) {}

  /** Returns what replaces a tool's `needsApproval`. */
  ofTool(toolName: string, { needsApproval }: Tool): Rule {
    const rule = this.#rule(toolName, needsApproval);
    return async (input, options) => {
      const status = await rule(input, options);
      return this.turn().number < 0 && status;
    };
  }

  /** Returns what replaces an agent's `toolApproval`. */
  ofAgent({ toolApproval: rules = {}, tools = {} }: Settings): Settings["toolApproval"] {
    if (typeof rules !== "function")
      return mapValues(rules, (rule, name) => (rule && tools[name]?.execute ? this.#rule(name, rule) : rule));
    return (options) => {
      const { toolName, toolCallId } = options.toolCall;
      if (tools[toolName] && !tools[toolName].execute) return rules(options);
      return this.#rule(toolName, () => rules(options))(undefined, { toolCallId });
    };
  }

  /** Reports whether the call with that name may run. It waits for a person, if one is to be asked or was asked. */
  async allow(name: string, call: { id: string; tool: string; input: unknown }): Promise<boolean> {
    const { held, denied } = this.turn();
    if (denied.has(call.id)) return false;
    const child = `${name}/approval`;
    if (!this.pass.has(child) && (!held.has(call.id) || this.#isDecided(name))) return true;
    const { approvals = "approve", approvalTimeout: timeToLive } = this.options;
    const question = json({ tool: call.tool, arguments: json(call.input) });
    try {
      const answer = await this.pass.context.call(child, approvals, question, { manual: true, timeToLive });
      return APPROVING.test(new TextDecoder().decode(answer.bytes()));
    } catch (error) {
      if (error instanceof ChildFailed) return false;
      throw error;
    }
  }

  /** Returns a rule that never stops the loop for an approval, and holds the call instead. */
  #rule(toolName: string, rule: unknown): Rule {
    return async (input, options) => {
      const { pass } = this;
      const turn = this.turn();
      const name = turn.claim(toolName, options.toolCallId, "rule");
      const step = derivedName(name, "/needs-approval");
      const needsStep = typeof rule === "function" || typeOf(rule) === "denied";
      const decide = () => (typeof rule === "function" ? rule(input, options) : rule);
      let status = rule;
      if (pass.has(step) || (needsStep && !pass.has(name)))
        status = await pass.step(step, decide).catch(pass.halt);
      else if (needsStep) status = "user-approval"; // the rule is newer than the outcome, so nobody is asked
      const type = typeOf(status);
      if (type === "denied") turn.denied.add(options.toolCallId);
      if (turn.number < 0) return status; // the given messages have the answer
      if (!type || ["not-applicable", "approved", "denied"].includes(type)) return status;
      turn.held.add(options.toolCallId);
      return undefined;
    };
  }

  #isDecided(name: string): boolean {
    return this.pass.has(name) || this.pass.has(this.turn().nextRequest);
  }
}

function typeOf(status: unknown): string | undefined {
  return Object(status).type ?? status;
}
