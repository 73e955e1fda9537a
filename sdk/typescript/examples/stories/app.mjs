// The web server. It keeps nothing itself, so it may restart, or run several times behind a proxy.

import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { Code, TaskFailed } from "@reparto/sdk/node";
import { parseOrder, tell } from "./tasks.mjs";

const page = readFileSync(new URL("index.html", import.meta.url));
const STATUSES = { [Code.NotFound]: 404, [Code.InvalidArgument]: 400 };

export function createApp(client) {
  return createServer((request, response) => {
    route(client, request, response).catch((error) => {
      // After a broken stream the browser connects again, and continues.
      if (response.headersSent) return response.destroy();
      const status = error instanceof TypeError ? 400 : (STATUSES[error.code] ?? 503);
      // An EventSource closes for good on any status but 200.
      if (status === 503 && request.headers.accept === "text/event-stream")
        return response.writeHead(200, { "content-type": "text/event-stream" }).end();
      response.writeHead(status, { "content-type": "text/plain; charset=utf-8" }).end(error.message);
    });
  });
}

async function route(client, request, response) {
  const url = new URL(request.url, "http://localhost");
  const target = `${request.method} ${url.pathname}`;
  // Visitors can read no other tasks than stories, and only those whose random ID they know.
  const [, id] = /^GET \/stories\/(story-[\da-f-]{36})$/.exec(target) ?? [];
  if (id) return stream(client, id, request.headers["last-event-id"], response);
  if (target === "GET /") return response.setHeader("content-type", "text/html; charset=utf-8").end(page);
  if (target !== "POST /stories") return response.writeHead(404).end();
  const order = parseOrder({ hero: url.searchParams.get("hero") });
  const created = await client.enqueue(tell, order, { id: `story-${randomUUID()}`, timeToLive: "10m" });
  response.writeHead(201).end(created);
}

/** Sends a story as server-sent events. Their IDs are positions in the task's output. */
async function stream(client, id, after, response) {
  const left = new AbortController();
  const { signal } = left;
  response.on("close", () => left.abort());
  await client.get(id, { signal }); // while an unknown ID can still get its 404
  response
    .writeHead(200, { "content-type": "text/event-stream", "cache-control": "no-store" })
    .flushHeaders();

  for await (const item of client.output(id, { after, kinds: ["data"], signal })) {
    const data = JSON.stringify({ text: item.text(), restarted: item.restarted });
    if (!response.write(`id: ${item.position}\ndata: ${data}\n\n`)) await once(response, "drain", { signal });
  }
  response.end(`event: end\ndata: ${JSON.stringify(await outcomeOf(client, id, signal))}\n\n`);
}

async function outcomeOf(client, id, signal) {
  try {
    return { story: (await client.wait(id, { function: tell, signal })).json() };
  } catch (error) {
    // The message of a failure is for developers, and stays on this side.
    if (error instanceof TaskFailed || /^TASK_(EXPIRED|CANCELLED)$/.test(error.reason))
      return { error: error.reason };
    throw error;
  }
}
