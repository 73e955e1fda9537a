// The chat is one run. Its output is the transcript, and its inbox has the messages that are not yet answered.

import { runAgent } from "@reparto/sdk/ai";
import { json, WaitTimeout } from "@reparto/sdk/node";
import { tool, ToolLoopAgent } from "ai";
import { z } from "zod";
import { model } from "./model.mjs";

const approvalTimeout = process.env.APPROVAL_TIMEOUT ?? "2m";
/** After so many messages the run begins again, and the model remembers only those. */
const TURNS = Number(process.env.TURNS ?? 20);

const refund = tool({
  description: "Refunds an amount in EUR",
  inputSchema: z.object({ amount: z.number() }),
  needsApproval: true,
  execute({ amount }, { stepKey }) {
    // A payment provider refunds once for each key, also if this worker dies before the step is saved.
    console.log(`refunded ${amount} EUR with the idempotency key ${stepKey()}`);
    return `${amount} EUR are on their way back to you.`;
  },
});

export async function chat(task, context) {
  if (!task.text()) {
    // In the first round only. Unlike a clean-up, this dependent outlasts `beginAgain`.
    const afterChat = { detach: true, after: { ids: [task.id], always: true }, timeToLive: "365d" };
    await context.start("close", "tickets.close", task.id, afterChat);
  }
  // The visitor enqueues the task, so a real application must not let them choose this payload.
  const earlier = task.text() ? task.json() : [];
  let messages = earlier;
  for (let turn = 0; turn < TURNS; turn++) {
    let message;
    try {
      message = await context.receive(`message/${turn}`, "message", { timeout: "1h" });
    } catch (error) {
      if (!(error instanceof WaitTimeout)) throw error;
      return;
    }
    messages = await answer(context, `agent/${turn}`, messages, message);
  }
  await context.beginAgain(json(messages.slice(earlier.length)));
}

/** Returns the history with the message and its reply. Of a reply that fails, it keeps what the tools have done. */
async function answer(context, name, history, replyTo) {
  const messages = [...history, { role: "user", content: replyTo.text().slice(0, 4000).toWellFormed() }];
  let soFar = messages;
  const agent = new ToolLoopAgent({
    model,
    instructions: "You help the customers of a shop.",
    tools: { refund },
    prepareStep(step) {
      soFar = step.messages;
    },
  });
  try {
    const options = { replyTo, approvalTimeout };
    const result = await runAgent(context, name, agent, { messages }, options);
    // In version 7, `response` has only the last turn.
    return [...messages, ...(result.responseMessages ?? result.response.messages)];
  } catch (error) {
    if (context.suspended || context.signal.aborted) throw error;
    await context.step(`${name}/report`, () => console.error(`a reply has failed: ${error.message}`));
    // If the model has refused the message itself, it would refuse all later ones too.
    return soFar.length > messages.length ? soFar : history;
  }
}

export function closeTicket(task) {
  console.log(`closed the ticket of ${task.text()}`);
}
