// Clients with a session each. The arguments are their kind, their number, and their URLs, separated by commas.
//
// The clients open their sessions, and make a first visit. Each line of standard input then names servers, whose
// clients make another visit, all at once. A visit prints "client NUMBER at SERVER: ANSWER"; a round ends with "done".
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { Client, StreamableHTTPClientTransport } from "@modelcontextprotocol/client";
import { io } from "socket.io-client";
import { CookieJar } from "tough-cookie";

// Each kind opens a session at a URL, and returns a function that makes a visit. A visit returns the server's answer,
// or null if the session has ended.
const kinds = {
  mcp: openMCP,
  cart: openCart,
  polling: (url) => openSocket(url, ["polling"]),
  websocket: (url) => openSocket(url, ["websocket"]),
  upgrade: (url) => openSocket(url, ["polling", "websocket"]),
};

async function openMCP(url, number) {
  const client = new Client({ name: "visitor", version: "1" }, { capabilities: { elicitation: { form: {} } } });
  const colour = `colour ${number}`;
  client.setRequestHandler("elicitation/create", () => ({ action: "accept", content: { name: colour } }));
  await client.connect(new StreamableHTTPClientTransport(new URL(`${url}/mcp`)));
  return async () => {
    try {
      const visit = await client.callTool({ name: "visit" });
      const paint = await client.callTool({ name: "paint" });
      return { ...visit.structuredContent, isOwnColour: paint.structuredContent.result === colour };
    } catch (error) {
      if (error.status !== 404) {
        throw error;
      }
      await client.close();
      return null;
    }
  };
}

function openCart(url) {
  const jar = new CookieJar();
  async function send(address, options) {
    const headers = { "content-type": "application/json", cookie: await jar.getCookieString(address) };
    const response = await fetch(address, { ...options, headers, redirect: "manual" });
    for (const cookie of response.headers.getSetCookie()) {
      await jar.setCookie(cookie, address);
    }
    return response;
  }
  let visits = 0;
  return async () => {
    const added = await send(`${url}/cart`, { method: "POST", body: JSON.stringify({ item: `item-${++visits}` }) });
    await added.text();
    const cart = await send(new URL(added.headers.get("location"), url).href);
    const answer = await cart.json();
    const hasEnded = visits > 1 && answer.items.length === 1;
    return hasEnded ? null : { statuses: [added.status, cart.status], ...answer };
  };
}

async function openSocket(url, transports) {
  const { origin, pathname } = new URL(`${url}/socket.io`);
  const socket = io(origin, { path: pathname, transports, withCredentials: true, forceNew: true, reconnection: false });
  socket.on("question", (_, reply) => reply("blue"));
  const connected = new Promise((resolve, reject) => socket.on("connect", resolve).on("connect_error", reject));
  await Promise.all([connected, transports.length > 1 && once(socket.io.engine, "upgrade")]);
  return async () => {
    if (socket.disconnected) {
      return null;
    }
    const bytes = randomBytes(300_000); // more than a WebSocket may have in flight
    try {
      const { bytes: echo, ...answer } = await socket.emitWithAck("message", bytes);
      return { ...answer, isEchoed: bytes.equals(echo) };
    } catch (error) {
      if (socket.connected) {
        throw error;
      }
      return null;
    }
  };
}

const [kind, count, addresses] = process.argv.slice(2);
const urls = addresses.split(",");

class Visitor {
  #number;
  #session;
  server;

  constructor(number) {
    this.#number = number;
  }

  async visit() {
    let answer = await this.#session?.();
    const isNew = !answer;
    if (isNew) {
      this.#session = await kinds[kind](urls[this.#number % urls.length], this.#number);
      answer = await this.#session();
    }
    const { server, ...rest } = answer;
    this.server = server;
    console.log(`client ${this.#number} at ${server}: ${isNew ? "new " : ""}${JSON.stringify(rest)}`);
  }
}

const visitors = Array.from({ length: Number(count) }, (_, number) => new Visitor(number));
await Promise.all(visitors.map((visitor) => visitor.visit()));
console.log("done");
for await (const line of createInterface({ input: process.stdin })) {
  const servers = line.split(" ");
  await Promise.all(visitors.filter(({ server }) => servers.includes(server)).map((visitor) => visitor.visit()));
  console.log("done");
}
