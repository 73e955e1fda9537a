// Lets the AI SDK convert a model's stream to the chunks of its user interface. The durable loop uses `generate`,
// which has no chunks. So a second agent streams each response: its model is a pipe, and its tools do nothing.

import type { Chunk } from "../chat/message.js";
import type { Model, Part, Reply, Request } from "./reply.js";
import type { Settings, UiOptions } from "./settings.js";

/** The fields of a tool that the conversion to chunks reads. */
const TOOL_FIELDS = ["type", "id", "args", "title", "metadata", "inputSchema", "supportsDeferredResults"];
/** These chunks belong to the whole reply, of which the second agent sees one step. */
const FRAME = new Set(["start", "start-step", "finish-step", "finish", "error"]);

type AgentClass = new (settings: object) => {
  stream(call: object): Promise<{ toUIMessageStream(options: UiOptions): AsyncIterable<Chunk> }>;
};

export interface Asking {
  model: Model;
  request: Request;
  settings: Settings;
}

/** Returns the chunks for the parts of one response. */
export async function* chunksOf(
  stream: ReadableStream<Part>,
  agent: object,
  { model, request, settings }: Asking,
  ui: UiOptions,
): AsyncIterable<Chunk> {
  let isRead = false;
  let failure: unknown;
  const doStream = () => {
    isRead = true;
    return Promise.resolve({ stream });
  };
  const { specificationVersion, provider, modelId } = Object(model);
  const converter = new (toolLoopAgentOf(agent))({
    model: { specificationVersion, provider, modelId, supportedUrls: {}, doStream },
    tools: inertTools(settings, request),
    experimental_refineToolInput: Object(settings).experimental_refineToolInput,
    stopWhen: () => true,
    telemetry: { isEnabled: false },
    onError: ({ error }: { error: unknown }) => void (failure ??= error),
  });
  const messageMetadata: UiOptions["messageMetadata"] = ({ part }) =>
    ["start", "finish", "error"].includes(part.type) ? undefined : ui.messageMetadata?.({ part });
  const result = await converter.stream({ prompt: "unused" });
  for await (const chunk of result.toUIMessageStream({ ...ui, messageMetadata })) {
    if (!FRAME.has(chunk.type)) yield chunk;
  }
  if (!isRead) throw failure;
}

/** Turns a finished reply back into the parts of a stream. */
export function* partsOf({ content, response, finishReason, usage }: Reply): Iterable<Part> {
  yield { type: "response-metadata", ...response };
  for (const [index, part] of content.entries()) {
    const { type, text: delta, ...details } = part;
    const id = `${index}`;
    if (type === "text" || type === "reasoning") {
      yield { type: `${type}-start`, id };
      yield { type: `${type}-delta`, id, delta };
      yield { ...details, type: `${type}-end`, id };
    } else yield part;
  }
  yield { type: "finish", finishReason, usage };
}

/** A subclass may have another constructor, or effects in its `stream`. */
function toolLoopAgentOf(agent: object): AgentClass {
  let found = agent;
  for (let owner = agent; owner; owner = Object.getPrototypeOf(owner)) {
    if (Object.hasOwn(owner, "stream")) found = owner;
  }
  return found.constructor as AgentClass;
}

function inertTools({ tools = {} }: Settings, request: Request): object | undefined {
  const offered = request.tools?.filter(({ name }) => Object.hasOwn(tools, name));
  const inert = (name: string) =>
    Object.fromEntries(TOOL_FIELDS.map((key) => [key, Object(tools[name])[key]]));
  return offered && Object.fromEntries(offered.map(({ name }) => [name, inert(name)]));
}
