// The transport for useChat, with the class on which that hook is built, and a real balancer.

import { readFileSync } from "node:fs";
import { TaskChatTransport, type ChatMetadata } from "@reparto/sdk";
import { runAgent, runChat } from "@reparto/sdk/ai";
import { FakeClient } from "@reparto/sdk/testing";
import { transform } from "esbuild";
import * as ai7 from "ai";
import * as ai6 from "ai-6";
import { describe, expect, onTestFinished, test } from "vitest";
import { z } from "zod";
import { provider, type Answer } from "./providers.js";
import { all, balancer, client, node, worker } from "./setup.js";

function stateOf(
  messages: ai6.UIMessage<ChatMetadata>[] & ai7.UIMessage<ChatMetadata>[],
): ai6.ChatState<ai6.UIMessage> {
  const state: ai6.ChatState<ai6.UIMessage> = {
    status: "ready",
    error: undefined,
    messages,
    pushMessage: (message) => state.messages.push(structuredClone(message)),
    popMessage: () => state.messages.pop(),
    replaceMessage: (index, message) => state.messages.splice(index, 1, structuredClone(message)),
    snapshot: (thing) => structuredClone(thing),
  };
  return state;
}

function show(part: ai6.UIMessage["parts"][number]): string {
  if (part.type === "text") return part.providerMetadata?.reparto?.discarded ? `(${part.text})` : part.text;
  return ai6.isToolUIPart(part) ? `[${part.type} ${part.output ?? part.errorText ?? "waits"}]` : "";
}

const linesOf = (chat: { messages: ai6.UIMessage[] }) =>
  chat.messages.map(({ parts }) => parts.map(show).join(""));

function codeOf(page: string): string[] {
  const blocks = readFileSync(`../../docs/${page}`, "utf8").matchAll(/```jsx?\n(.*?)```/gs);
  return [...blocks].map(([, code]) => code!);
}

test.each([
  ["a reply", "says(heard(prompt))", /<p>Hi<.*<p>order 7<.*Stop<\/button><script/],
  ["Retry for a failed reply", "refuse()", /<p>Hi<.*<button>Retry<\/button>/],
])("after a reload, the code of the guide shows %s", async (_, reply, html) => {
  const [handler, ...page] = codeOf("guides/chat.md").slice(0, -1); // the last block is another handler
  const b = await balancer();
  const program = `import { Chat as Earlier } from "@ai-sdk/react";
    import { Worker } from "@reparto/sdk/node";
    import { renderToString } from "react-dom/server";
    import { calls, heard, says, scriptedModel } from "./test/scripted-model.mjs";
    const refuse = () => { throw Object.assign(new Error("refused"), { statusCode: 400 }); };
    const model = scriptedModel((turn, { prompt }) => (turn ? ${reply} : [calls("orders")]));
    const worker = new Worker({ balancer: "${b.grpc}" }), ordersOf = () => "order 7";
    const baseUrl = "${b.http}", token = undefined, id = "c";
    ${handler}
    worker.run();
    await new Earlier({ id, transport: new TaskChatTransport(createClient({ baseUrl }), "chat") }).sendMessage({ text: "Hi" });
    ${page.join("")}
    console.log(renderToString(<Chat id={id} history={history} />));`;
  const { code } = await transform(program, { loader: "jsx", jsx: "automatic" });
  await expect.poll(node("--input-type=module", "--eval", code).output).toMatch(html);
});

describe.each([6, 7])("with the AI SDK %i", (version) => {
  const ai = (version === 6 ? ai6 : ai7) as typeof ai6;
  class Chat extends ai.AbstractChat<ai6.UIMessage> {}

  /** The handler begins again after each reply, so all replies have the same names of steps. */
  async function serve(answers: Answer[]) {
    const b = await balancer();
    const c = client(b.http, "http");
    const { model } = await provider(version, "chat", answers);
    const pay = ai.tool({ inputSchema: z.object({}), needsApproval: true, execute: () => "paid" });
    const agent = new ai.ToolLoopAgent({ model, tools: { pay } });
    worker(b.grpc, {
      async chat(_, context) {
        const replyTo = await context.receive("message", "message");
        const options = { replyTo, modelStep: { backoff: 0 } };
        await runAgent(context, "a", agent, { prompt: replyTo.text() }, options).catch(() => {});
        await context.beginAgain();
      },
    });
    async function load() {
      const transport = new TaskChatTransport(c, "chat") satisfies ai7.ChatTransport<ai7.UIMessage>;
      const chat = new Chat({ id: "c", transport, state: stateOf(await transport.history("c")) });
      onTestFinished(() => chat.stop());
      return chat;
    }
    return { c, load };
  }

  test("a reload has the history and the waiting messages, and resumes their replies", async () => {
    const long = "é\n".repeat(10_000);
    const { c, load } = await serve([
      { text: "Wait. ", calls: [["pay"]] },
      { text: "Done." },
      { text: long },
    ]);
    const first = await load();
    const sent = [first.sendMessage({ text: "Pay" })];
    await expect.poll(() => linesOf(first)).toEqual(["Pay", "Wait. [tool-pay waits]"]);
    sent.push(first.sendMessage({ text: long }));
    const waiting = ["Pay", "Wait. [tool-pay waits]", long, ""];
    await expect.poll(() => linesOf(first)).toEqual(waiting);
    const [early, late] = [await load(), await load()];
    expect(linesOf(early)).toEqual(waiting);
    sent.push(early.resumeStream());

    const questions = () => all(c.list({ manual: true, waiting: true }));
    await expect.poll(questions).toHaveLength(1);
    await c.answer((await questions())[0]!.id, "yes");
    await Promise.all(sent);
    await late.resumeStream();
    for (const chat of [first, early, late, await load()]) {
      expect(linesOf(chat)).toEqual(["Pay", "Wait. [tool-pay paid]Done.", long, long]);
      expect(chat.status).toBe("ready");
    }
  });

  test("the loop in the reference outlives a 400, and its model remembers the calls of tools", async () => {
    const b = await balancer();
    const answers: Answer[] = [{ calls: [["pay"]] }, { text: "Done." }, { status: 400 }, { text: "Yes." }];
    const { model, requests } = await provider(version, "chat", answers);
    const pay = ai.tool({ inputSchema: z.object({}), execute: () => "paid" });
    const agent = new ai.ToolLoopAgent({ model, tools: { pay } });
    const task = (_: string, chat: never) => worker(b.grpc, { chat });
    new Function("worker", "runAgent", "agent", codeOf("guides/chat.md").at(-1)!)({ task }, runAgent, agent);
    const chat = new Chat({
      id: "c",
      transport: new TaskChatTransport(client(b.http, "http"), "chat"),
      state: stateOf([]),
    });
    await chat.sendMessage({ text: "Pay" });
    await chat.sendMessage({ text: "Sure?" });
    await chat.regenerate();
    expect(linesOf(chat)).toEqual(["Pay", "[tool-pay paid]Done.", "Sure?", "Yes."]);
    const history = ["user", "assistant", "tool", "assistant", "user"].map((role) => ({ role }));
    expect(requests[3]).toMatchObject({ messages: history });
    await chat.regenerate();
    expect(chat.error?.message).toContain("use runChat");
  });

  test.each([
    ["chat", true],
    ["responses", true],
    ["messages", true],
    ["messages", false],
  ] as const)("runChat works with a provider's client for %s, with stream: %s", async (api, stream) => {
    const { model } = await provider(version, api, [
      { thinking: "Hm.", text: "One moment. ", calls: [["pay"]] },
      { text: "Done." },
      { text: "Yes." },
    ]);
    const pay = ai.tool({ inputSchema: z.object({}), execute: () => "paid" });
    const agent = new ai.ToolLoopAgent({ model, tools: { pay } });
    const c = new FakeClient().task("chat", (task, context) => runChat(task, context, agent, { stream }));
    const transport = new TaskChatTransport(c, "chat");
    const chat = new Chat({ id: "c", transport, state: stateOf([]) });
    for (const text of ["Pay", "Sure?"]) await chat.sendMessage({ text });
    expect(linesOf(chat)).toEqual(["Pay", "One moment. [tool-pay paid]Done.", "Sure?", "Yes."]);
    expect(await transport.history("c")).toEqual(chat.messages);
  });

  /** Returns an open page whose chat has had one reply, and has then been idle for too long. */
  async function idleChat() {
    const b = await balancer();
    const c = client(b.http, "http");
    const { model } = await provider(version, "chat", [{ text: "Hello." }, { text: "Who are you?" }]);
    const agent = new ai.ToolLoopAgent({ model });
    worker(b.grpc, {
      chat: (task, context) => runChat(task, context, agent, { idleTimeout: task.text() ? "1ms" : "1h" }),
    });
    const transport = new TaskChatTransport(c, "chat", { fullMessages: true });
    const chat = new Chat({ id: "c", transport, state: stateOf([]) });
    await chat.sendMessage({ text: "Hi" });
    await c.wait("c");
    return { c, chat, transport };
  }

  test("an idle chat says that it has ended, and keeps its transcript", async () => {
    const { chat, transport } = await idleChat();
    const ended = { reason: "TASK_FINISHED", message: "The chat has ended. Start a new one." };
    await chat.regenerate();
    expect(chat.error?.message).toBe(`${ended.message} It can't regenerate a reply.`);
    await chat.sendMessage({ text: "Still there?" });
    expect(chat.error).toMatchObject(ended);
    await chat.regenerate();
    expect(chat.error).toMatchObject(ended);

    expect(await transport.history("c")).toHaveLength(2);
  });

  test("a page that outlives its chat's transcript starts a new chat", async () => {
    const { c, chat, transport } = await idleChat();
    await c.delete("c");
    expect(await transport.history("c")).toEqual([]);
    await chat.sendMessage({ text: "Back again" });
    expect(chat.error).toBeUndefined();
    expect(linesOf(chat).at(-1)).toBe("Who are you?");
  });

  test("a broken reply is taken back, and the chat outlives one that fails", async () => {
    let close!: () => void;
    const cut = new Promise<void>((resolve) => (close = resolve));
    const { c, load } = await serve([
      { status: 401 },
      { text: "Do", cut },
      { text: "Don't." },
      { calls: [["pay"]] },
    ]);
    const chat = await load();
    await chat.sendMessage({ text: "Hello" });
    expect([chat.error?.message, chat.lastMessage?.metadata]).toEqual([
      "The reply has failed.",
      { failed: true },
    ]);
    const sent = chat.sendMessage({ text: "Pay?" });
    await expect.poll(() => linesOf(chat).at(-1)).toBe("Do");
    close();
    await sent;
    expect(linesOf(chat).at(-1)).toBe(version === 6 ? "(Do)Don't." : "Don't.");
    expect(linesOf(await load())).toEqual(["Hello", "", "Pay?", "Don't."]);

    const last = chat.sendMessage({ text: "Pay!" });
    await expect.poll(() => linesOf(chat).at(-1)).toBe("[tool-pay waits]");
    await c.cancel("c");
    await last;
    expect(chat.error?.message).toBe("The chat has ended: cancelled.");

    for (const [act, refusal] of [
      [(other: Chat) => other.regenerate(), "can't regenerate"],
      [
        (other: Chat) =>
          other.sendMessage({ files: [{ type: "file", mediaType: "text/plain", url: "data:," }] }),
        '"file"',
      ],
    ] as const) {
      const other = await load();
      await act(other);
      expect(other.error?.message).toContain(refusal);
    }
  });
});
