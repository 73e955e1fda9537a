// The chat is one run. Its output is the transcript, and its inbox has the messages that are not yet answered.

import { runAgent } from "@reparto/sdk/ai";
import { WaitTimeout } from "@reparto/sdk/node";
import { tool, ToolLoopAgent } from "ai";
import { z } from "zod";
import { model } from "./model.mjs";

const approvalTimeout = process.env.APPROVAL_TIMEOUT ?? "2m";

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
const agent = new ToolLoopAgent({
  model,
  instructions: "You help the customers of a shop.",
  tools: { refund },
});

export async function chat(task, context) {
  await context.onAbort("close", "tickets.close", task.id);
  const messages = [];
  for (let turn = 0; ; turn++) {
    let content;
    try {
      content = (await context.receive(`message/${turn}`, "message", { timeout: "1h" })).text();
    } catch (error) {
      if (!(error instanceof WaitTimeout)) throw error;
      await context.call("done", "tickets.close", task.id);
      return;
    }
    await context.step(`customer/${turn}`, () => context.emit(content.slice(0, 4000).toWellFormed()));
    messages.push({ role: "user", content });
    const result = await runAgent(context, `agent/${turn}`, agent, { messages }, { approvalTimeout });
    messages.push(...result.response.messages);
  }
}

export function closeTicket(task) {
  console.log(`closed the ticket of ${task.text()}`);
}
