// Which calls of tools need a person's approval. What an earlier pass has decided outranks today's rules.

import type { Content } from "../content.js";
import { jsonText } from "../json.js";
import { ChildFailed } from "../worker/steps/errors.js";
import { derivedName } from "../worker/steps/names.js";
import type { ChatOutput } from "./chat-output.js";
import { NOT_APPROVED, refusal, STOPPED, type Outcome } from "./outcome.js";
import type { Pass } from "./pass.js";
import type { AgentOptions, Rule, Settings, Tool } from "./settings.js";
import type { Turn } from "./turn.js";
import { mapValues } from "./values.js";

const APPROVING = /^\s*(yes|"yes"|true)\s*$/i;
/** An answer that gives no reason. */
const BARE = /^"?(yes|no|true|false|)"?$/i;

interface Call {
  id: string;
  tool: string;
  input: unknown;
}

interface Verdict {
  approved: boolean;
  reason?: string;
}

export class Approvals {
  constructor(
    private readonly pass: Pass,
    private readonly turn: () => Turn,
    private readonly options: AgentOptions,
    private readonly chat?: ChatOutput,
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
      const { toolName, toolCallId, input } = options.toolCall;
      if (tools[toolName] && !tools[toolName].execute) return rules(options);
      return this.#rule(toolName, () => rules(options))(input, { toolCallId });
    };
  }

  /** Returns the outcome of a call that may not run. It waits for a person, if one is to be asked or was asked. */
  async refusalOf(name: string, call: Call): Promise<Outcome | undefined> {
    const { held, denied } = this.turn();
    if (denied.has(call.id)) return refusal(NOT_APPROVED);
    const child = `${name}/approval`;
    if (!this.pass.has(child) && (!held.has(call.id) || this.#isDecided(name))) return undefined;
    const verdict = await this.#ask(child, call);
    if (!verdict) return STOPPED;
    if (verdict.approved) return undefined;
    return refusal(verdict.reason ? `${NOT_APPROVED} Reason: ${verdict.reason}` : NOT_APPROVED);
  }

  /** Returns nothing if the user has stopped the reply. */
  async #ask(name: string, call: Call): Promise<Verdict | undefined> {
    const { chat, pass } = this;
    const { approvals = "approve", approvalTimeout: timeToLive } = this.options;
    const question = jsonText({ tool: call.tool, arguments: jsonText(call.input) });
    const options = { manual: true, timeToLive };
    if (!chat?.isCurrentFormat) return await verdictOf(pass.context.call(name, approvals, question, options));
    if (!pass.has(name) && (await chat.stop.isRequested())) return undefined;
    const child = await pass.context.start(name, approvals, question, options);
    const approvalId = child.id;
    chat.showQuestion(call, { approvalId, reason: this.turn().held.get(call.id) });
    const verdict = await verdictOf(chat.stop.resultOf(child));
    if (verdict) chat.show({ type: "tool-approval-response", toolCallId: call.id, approvalId, ...verdict });
    return verdict;
  }

  /** Shows what a rule of version 7 has decided without a person. */
  #showAutomatic(approvalId: string, call: Call, verdict: Verdict): void {
    const toolCallId = call.id;
    this.chat?.showQuestion(call, { approvalId, isAutomatic: true });
    this.chat?.show({ type: "tool-approval-response", toolCallId, approvalId, ...verdict });
    if (!verdict.approved) this.chat?.show({ type: "tool-output-denied", toolCallId });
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
      const reason = this.options.ui && Object(status).reason;
      if (type === "approved" || type === "denied")
        this.#showAutomatic(
          name,
          { id: options.toolCallId, tool: toolName, input },
          { approved: type === "approved", reason },
        );
      if (!type) return undefined; // a saved `false` of `needsApproval` would deny the call in `toolApproval`
      if (["not-applicable", "approved", "denied"].includes(type)) return status;
      turn.held.set(options.toolCallId, reason);
      return undefined;
    };
  }

  #isDecided(name: string): boolean {
    return this.pass.has(name) || this.pass.has(this.turn().nextRequest);
  }
}

async function verdictOf(answering: Promise<Content | undefined>): Promise<Verdict | undefined> {
  let text: string;
  try {
    const answer = await answering;
    if (!answer) return undefined;
    text = new TextDecoder().decode(answer.bytes());
    if (APPROVING.test(text)) return { approved: true };
  } catch (error) {
    if (!(error instanceof ChildFailed)) throw error;
    text = error.state === "failed" ? error.failure.message : "";
  }
  const reason = text.trim();
  return BARE.test(reason) ? { approved: false } : { approved: false, reason };
}

function typeOf(status: unknown): string | undefined {
  return Object(status).type ?? status;
}
