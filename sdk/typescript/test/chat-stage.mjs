// One browser, balancer, worker and web server for all scenarios of the chat. Each page has an end user's token.

import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { createClient, TaskChatTransport } from "@reparto/sdk";
import { runChat } from "@reparto/sdk/ai";
import { Worker } from "@reparto/sdk/node";
import { startBalancer } from "@reparto/sdk/testing";
import * as ai7 from "ai";
import * as ai6 from "ai-6";
import { build } from "esbuild";
import { chromium } from "playwright-core";
import { expect } from "vitest";
import { principals, tokenOf, workerToken, writeAuthFile } from "../examples/support/login.mjs";
import { ownLoop, Script } from "./chat-script.mjs";
import { all, logger } from "./setup.js";

const PACKAGES = { "ai-6": ai6, ai: ai7 };
/** What a page imports in place of the latest packages. */
const ALIASES = { "ai-6": { ai: "ai-6", "@ai-sdk/react": "ai-6-react" } };

export class Stage {
  /** By ID. */
  chats = new Map();
  #tabs = new Map();
  #bundles = new Map();
  #cleanups = [];

  async start() {
    const server = createServer((request, response) => void this.#serve(request, response));
    await once(server.listen(0, "127.0.0.1"), "listening");
    this.#cleanups.push(() => server.close().closeAllConnections());
    this.origin = `http://127.0.0.1:${server.address().port}`;

    const directory = mkdtempSync(join(tmpdir(), "reparto-test-"));
    this.#cleanups.push(() => rmSync(directory, { recursive: true }));
    const [customers, staff, agent] = principals;
    const auth = writeAuthFile(directory, [
      {
        ...customers,
        submit: ["chat*"],
        answer: ["chat*", "confirm"],
        per_subject: { tasks_in_flight: 1000 },
      },
      staff,
      { ...agent, work: ["chat*"], submit: ["*"] },
    ]);
    this.balancer = await startBalancer({
      args: [
        `--http-origin=${this.origin}`,
        `--auth=${auth}`,
        "--reconnect-window=1ms",
        "--claim-window=1ms",
      ],
    });
    this.#cleanups.push(() => this.balancer.stop());
    this.alice = this.clientOf("alice");
    this.staff = this.clientOf("staff");
    this.work("chat");

    this.browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium" });
    this.#cleanups.push(() => this.browser.close());
  }

  async stop() {
    for (const cleanup of this.#cleanups.reverse()) await cleanup();
  }

  clientOf(user) {
    const client = createClient({ baseUrl: this.balancer.http, token: tokenOf(user), logger });
    this.#cleanups.push(() => client.close());
    return client;
  }

  /** Starts a worker. */
  work(fn) {
    const worker = new Worker({
      balancer: this.balancer.grpc,
      token: workerToken,
      logger,
      drainTimeout: 1,
    });
    worker.task(fn, (task, context) => {
      const { script, config } = this.chats.get(task.id);
      const agent = script.agent(PACKAGES[config.ai], task.owner, config.settings);
      if (config.ownLoop) return ownLoop(agent)(task, context);
      const approvals = config.approveInPage ? "confirm" : "approve";
      return runChat(task, context, agent, { ui: config.ui, approvals });
    });
    worker.run().catch(() => {}); // a test may end with unanswered tasks
    this.#cleanups.push(() => worker.stop());
    return worker;
  }

  /** Shows a new chat. */
  async open(config) {
    const chat = new Chat(this, await this.tab(config.ai, "first"), {
      id: randomUUID(),
      fn: "chat",
      ...config,
    });
    this.chats.set(chat.id, chat);
    await chat.show();
    return chat;
  }

  async tab(ai, name) {
    const url = `${this.origin}/?${ai}#${name}`;
    if (!this.#tabs.has(url)) {
      this.#tabs.set(url, await this.browser.newPage());
      await this.#tabs.get(url).goto(url, { timeout: 0 });
    }
    return this.#tabs.get(url);
  }

  async #serve(request, response) {
    const [path, ai] = request.url.split("?");
    if (path === "/plain") return await this.#plainRoute(request, response);
    if (path !== "/page.js")
      return response.end(`<!doctype html><body><script src="page.js?${ai}"></script>`);
    const options = { entryPoints: ["test/chat-page.jsx"], jsx: "automatic", bundle: true, write: false };
    if (!this.#bundles.has(ai))
      this.#bundles.set(ai, build({ ...options, alias: ALIASES[ai], minifyWhitespace: true }));
    const { outputFiles } = await this.#bundles.get(ai);
    response.writeHead(200, { "Content-Type": "text/javascript", "Cache-Control": "max-age=3600" });
    response.end(outputFiles[0].contents);
  }

  /** The oracle: a route as in the manual of the AI SDK. */
  async #plainRoute(request, response) {
    const { id, messages: uiMessages } = await json(request);
    const { script, config } = this.chats.get(id);
    const ai = PACKAGES[config.ai];
    const agent = script.agent(ai, "customers/alice", config.settings);
    const left = new AbortController();
    response.on("close", () => left.abort());
    const options = { ...config.ui, abortSignal: left.signal, generateMessageId: randomUUID };
    await ai.pipeAgentUIStreamToResponse({ ...options, response, agent, uiMessages });
  }
}

/** A chat in a tab. */
class Chat {
  script = new Script();

  constructor(stage, tab, config) {
    Object.assign(this, { stage, tab, config, id: config.id });
  }

  show(more) {
    const { id, fn, isPlain, approveInPage } = this.config;
    const options = { fullMessages: !this.config.ownLoop, approveInPage };
    const account = { baseUrl: this.stage.balancer.http, token: tokenOf("alice") };
    const config = { id, fn, isPlain, options, ...account, ...more };
    return this.tab.evaluate((given) => globalThis.show(given), config);
  }

  async reload(more) {
    await this.tab.reload({ timeout: 0 });
    await this.show(more);
  }

  async inSecondTab() {
    const chat = new Chat(this.stage, await this.stage.tab(this.config.ai, "second"), this.config);
    await chat.show();
    return chat;
  }

  /** Calls a function of useChat, and waits for it. */
  call(name, argument) {
    return this.tab.evaluate(([key, value]) => globalThis.view[key](value), [name, argument]);
  }

  async say(text) {
    await this.call("sendMessage", { text });
    await this.idle();
  }

  /** Sends a message, and does not wait for the reply. */
  begin(text) {
    return this.tab.evaluate((value) => void globalThis.view.sendMessage({ text: value }), text);
  }

  async view() {
    const text = await this.tab.evaluate(() => {
      const { messages, status, error } = globalThis.view;
      return JSON.stringify({
        messages,
        status,
        error: error?.message,
        finishReason: globalThis.finishReason,
      });
    });
    return JSON.parse(text);
  }

  async messages() {
    return (await this.view()).messages;
  }

  shows(text) {
    return expect.poll(async () => JSON.stringify((await this.messages()).at(-1))).toContain(text);
  }

  idle() {
    return expect.poll(async () => (await this.view()).status).toMatch(/ready|error/);
  }

  isHeld() {
    return expect.poll(() => this.script.held).not.toEqual([]);
  }

  async release() {
    await this.isHeld();
    this.script.held.shift()();
  }

  /** Loads the history as a server would. */
  history() {
    return new TaskChatTransport(this.stage.alice, "chat").history(this.id);
  }

  openChildren() {
    return all(this.stage.alice.list({ parentId: this.id })).then((tasks) =>
      tasks.filter((task) => !task.finishedAt),
    );
  }

  async question() {
    await expect.poll(() => this.openChildren()).not.toEqual([]);
    return (await this.openChildren())[0].id;
  }
}
