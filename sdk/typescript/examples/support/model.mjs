// Stands in for a model, so that the chat needs no key. Export a real one instead, such as openai("gpt-5").

import { simulateReadableStream } from "ai";

let isOutOfOrder = false;

function decide(prompt) {
  const { role, content } = prompt.at(-1);
  const { text, output } = content[0];
  if (role === "tool")
    return { text: output.type === "text" ? output.value : `Sorry. ${output.value.replace(/^Error: /, "")}` };
  if (text === "error") {
    isOutOfOrder = !isOutOfOrder; // so that Retry succeeds
    if (isOutOfOrder) throw new Error("the model is out of order");
  }
  if (text === "status") {
    const paid = prompt.filter((each) => each.role === "tool" && each.content[0].output.type === "text");
    return { text: `Refunds paid: ${paid.length}.` };
  }
  const amount = /refund\D*(\d+)/i.exec(text)?.[1];
  if (amount) return { text: "I will ask a colleague.", input: JSON.stringify({ amount: Number(amount) }) };
  return { text: `You wrote "${text}". I only know about refunds: try "refund 40".` };
}

export const model = {
  specificationVersion: "v3",
  provider: "example",
  modelId: "scripted",
  supportedUrls: {},
  async doStream({ prompt }) {
    const { text, input } = decide(prompt);
    const usage = { inputTokens: { total: 0 }, outputTokens: { total: 0 } };
    const chunks = [
      { type: "text-start", id: "0" },
      ...text.split(/(?<= )/).map((delta) => ({ type: "text-delta", id: "0", delta })),
      { type: "text-end", id: "0" },
      ...(input
        ? [{ type: "tool-call", toolCallId: `call-${prompt.length}`, toolName: "refund", input }]
        : []),
      { type: "finish", finishReason: { unified: input ? "tool-calls" : "stop" }, usage },
    ];
    return { stream: simulateReadableStream({ chunks, chunkDelayInMs: 80 }) };
  },
};
