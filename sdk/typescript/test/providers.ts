// A local server that speaks the three protocols of OpenAI and Anthropic, for their real clients.

import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { onTestFinished } from "vitest";
import { modelAt, type Api } from "./ai-scenarios.js";

/** The answer to one request. */
export interface Answer {
  text?: string;
  calls?: [tool: string, input?: object][];
  /** Only for "responses": an image, of which the stream has a draft first. */
  image?: string;
  /** Only for "messages". */
  thinking?: string;
  /** Only for "chat": what the server never sends. */
  lacks?: ("finish reason" | "usage")[];
  /** Refuses the request. */
  status?: number;
  headers?: Record<string, string>;
  /** The code of the refusal. Without a status, the error takes the place of the stream's last events. */
  error?: string;
  /** The stream lacks its last events, and closes once this has resolved. */
  cut?: Promise<unknown>;
}

interface Reply extends Omit<Answer, "calls"> {
  id: string;
  calls: { id: string; name: string; input: object }[];
}

type Body = { stream?: boolean; stream_options?: { include_usage?: boolean } };
type Protocol = (reply: Reply, body: Body) => { whole: object; events: object[]; last: object[] };

const wordsOf = (text?: string) => text?.split(/(?<= )/) ?? [];

const chat: Protocol = ({ id, text, calls, lacks = [] }, body) => {
  const head = { id, created: 1, model: "m" };
  const usage = { prompt_tokens: 3, completion_tokens: 2, total_tokens: 5 };
  const reason = calls.length > 0 ? "tool_calls" : "stop";
  const finish_reason = lacks.includes("finish reason") ? null : reason;
  const tool_calls = calls.map(({ id, name, input }, index) => {
    return { index, id, type: "function", function: { name, arguments: JSON.stringify(input) } };
  });
  const choice = (fields: object) => ({ ...head, choices: [{ index: 0, ...fields }] });
  const counted =
    body.stream_options?.include_usage && !lacks.includes("usage") ? [{ ...head, choices: [], usage }] : [];
  return {
    whole: { ...choice({ message: { role: "assistant", content: text, tool_calls }, finish_reason }), usage },
    events: [...wordsOf(text).map((content) => ({ content })), { tool_calls }].map((delta) =>
      choice({ delta }),
    ),
    last: [choice({ delta: {}, finish_reason }), ...counted],
  };
};

const responses: Protocol = ({ id, text, calls, image }) => {
  const output: object[] = [];
  const response = { id, created_at: 1, model: "m", output, usage: { input_tokens: 3, output_tokens: 2 } };
  const events: object[] = [{ type: "response.created", response }];
  function add(fields: object, ...deltas: object[]) {
    const place = { output_index: output.length, item_id: `${id}_${output.length}` };
    const item = { id: place.item_id, status: "completed", ...fields };
    output.push(item);
    const all = [
      { type: "response.output_item.added", item },
      ...deltas,
      { type: "response.output_item.done", item },
    ];
    events.push(...all.map((event) => ({ ...place, ...event })));
  }
  const draft = { type: "response.image_generation_call.partial_image", partial_image_b64: "AAAA" };
  if (image) add({ type: "image_generation_call", result: image }, draft);
  const content = [{ type: "output_text", text, annotations: [] }];
  const deltas = wordsOf(text).map((delta) => ({ type: "response.output_text.delta", delta }));
  if (text) add({ type: "message", role: "assistant", content }, ...deltas);
  for (const { id, name, input } of calls)
    add({ type: "function_call", call_id: id, name, arguments: JSON.stringify(input) });
  return { whole: response, events, last: [{ type: "response.completed", response }] };
};

const messages: Protocol = ({ id, text, calls, thinking }) => {
  const content: object[] = [];
  const usage = { input_tokens: 3, output_tokens: 2 };
  const message = { type: "message", id, model: "m", role: "assistant", usage };
  const stop_reason = calls.length > 0 ? "tool_use" : "end_turn";
  const events: object[] = [{ type: "message_start", message }];
  function add(block: object, empty: object, ...deltas: object[]) {
    const index = content.push(block) - 1;
    events.push({ type: "content_block_start", index, content_block: { ...block, ...empty } });
    events.push(...deltas.map((delta) => ({ type: "content_block_delta", index, delta })));
    events.push({ type: "content_block_stop", index });
  }
  const thoughts = [
    { type: "thinking_delta", thinking },
    { type: "signature_delta", signature: "s" },
  ];
  if (thinking) add({ type: "thinking", thinking, signature: "s" }, { thinking: "" }, ...thoughts);
  if (text)
    add({ type: "text", text }, { text: "" }, ...wordsOf(text).map((text) => ({ type: "text_delta", text })));
  for (const call of calls) {
    const partial_json = JSON.stringify(call.input);
    add({ type: "tool_use", ...call }, { input: {} }, { type: "input_json_delta", partial_json });
  }
  const last = [{ type: "message_delta", delta: { stop_reason }, usage }, { type: "message_stop" }];
  return { whole: { ...message, content, stop_reason }, events, last };
};

async function respond(response: ServerResponse, api: Api, reply: Reply, body: Body): Promise<void> {
  const { status, headers, error: code, cut } = reply;
  const error = { type: code ?? "error", code: code ?? "error", message: `refused: ${code ?? status}` };
  const refusal = { type: "error", sequence_number: 1, error };
  const { whole, events, last } = { chat, compatible: chat, responses, messages }[api](reply, body);
  if (status || !body.stream) {
    response.writeHead(status ?? 200, { "content-type": "application/json", ...headers });
    response.end(JSON.stringify(status ? refusal : whole));
    return;
  }
  if (code) events.push(refusal);
  else if (!cut) events.push(...last);
  response.writeHead(200, { "content-type": "text/event-stream" });
  response.write(events.map((event) => `data: ${JSON.stringify(event)}\n\n`).join(""));
  await cut;
  response.end();
}

/** Returns a model that gives these answers in turn, and the bodies of its requests without the wish for a stream. */
export async function provider(version: number, api: Api, answers: Answer[]) {
  const requests: object[] = [];
  const server = createServer((request, response) => {
    const answered = json(request).then((body) => {
      const id = `r${requests.length}`;
      const answer = answers[requests.length] ?? { status: 400, error: "no further answer" };
      requests.push({ ...(body as Body), stream: undefined, stream_options: undefined });
      const calls = (answer.calls ?? []).map(([name, input = {}], i) => ({ id: `${id}c${i}`, name, input }));
      return respond(response, api, { ...answer, id, calls }, body as Body);
    });
    answered.catch(() => response.destroy()); // the client may have given up
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { model: modelAt(version, api, url), requests, url };
}
