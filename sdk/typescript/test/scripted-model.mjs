// A model for the AI SDK that needs no network.

export const usage = { inputTokens: { total: 3 }, outputTokens: { total: 2 } };

export const says = (...deltas) => [
  { type: "text-start", id: "t" },
  ...deltas.map((delta) => ({ type: "text-delta", id: "t", delta })),
  { type: "text-end", id: "t" },
];

export const calls = (toolName, input = {}, toolCallId = toolName) => ({
  type: "tool-call",
  toolName,
  toolCallId,
  input: JSON.stringify(input),
});

/** Returns what the tools have told the model, as one text. */
export const heard = (prompt) =>
  prompt
    .filter(({ role }) => role === "tool")
    .flatMap(({ content }) => content)
    .map(({ output }) => output.value ?? output.type)
    .map((value) =>
      typeof value === "string" ? value.replace(/^\w*(Error|Failed): /, "") : JSON.stringify(value),
    )
    .join("|");

/** `script` gets the number of the turn and the request, and returns the parts of the reply. "EOF" cuts it off. */
export function scriptedModel(script, specificationVersion = "v3") {
  async function* finished(parts) {
    let unified = "stop";
    for await (const part of parts) {
      if (part === "EOF") return;
      if (part.type === "tool-call") unified = "tool-calls";
      yield part;
    }
    yield { type: "finish", finishReason: { unified }, usage };
  }
  return {
    specificationVersion,
    provider: "test",
    modelId: "scripted",
    supportedUrls: {},
    async doStream(request) {
      const turn = request.prompt.filter(({ role }) => role === "assistant").length;
      return { stream: ReadableStream.from(finished(await script(turn, request))) };
    },
  };
}
