// Whether a model's stream gives what its `doGenerate` would, which is what the bare agent calls.

import { ownMessage } from "../causes.js";
import type { Model, Request } from "./reply.js";

/**
 * Reports whether one class provides both ways to ask, as that of a provider does. Any other `doGenerate` may redact
 * or block what a stream would show: that of a subclass, or of a plain object such as `wrapLanguageModel` returns.
 */
export function streamsAlike(model: Model): boolean {
  const prototype = Object.getPrototypeOf(model);
  if (!prototype || !Object.getPrototypeOf(prototype)) return false;
  for (let owner = model; owner; owner = Object.getPrototypeOf(owner)) {
    if (Object.hasOwn(owner, "doGenerate")) return Object.hasOwn(owner, "doStream");
  }
  return false;
}

/** Lets a model of `@ai-sdk/openai-compatible` count the tokens of streams, unless its `includeUsage` is set. */
export function countingTokens<Given>(given: Given): Given {
  const { config } = Object(given);
  if (!("includeUsage" in Object(config)) || config.includeUsage !== undefined) return given;
  const model = given as Given & Model;
  const counting: Model = Object.create(model, { config: { value: { ...config, includeUsage: true } } });
  const doStream = async (request: Request) => {
    try {
      return await counting.doStream(request);
    } catch (error) {
      const refusal = `${ownMessage(error)} ${Object(error).responseBody}`;
      if (!refusal.includes("stream_options")) throw error; // which some servers don't know
      return model.doStream(request);
    }
  };
  return new Proxy(model, { get: (_, key) => (key === "doStream" ? doStream : Reflect.get(model, key)) });
}
