// The transport for useChat, with the class on which that hook is built, and a real balancer.

import { readFileSync } from "node:fs";
import { TaskChatTransport } from "@reparto/sdk";
import { runAgent } from "@reparto/sdk/ai";
import { build } from "esbuild";
import * as ai6 from "ai";
import * as ai7 from "ai-7";
import { describe, expect, onTestFinished, test } from "vitest";
import { z } from "zod";
import { provider, type Answer } from "./providers.js";
import { all, balancer, client, node, worker } from "./setup.js";

function stateOf(messages: ai6.UIMessage[] & ai7.UIMessage[]): ai6.ChatState<ai6.UIMessage> {
  const list: ai6.UIMessage[] = messages;
  return {
    status: "ready",
    error: undefined,
    messages,
    pushMessage: (message) => list.push(structuredClone(message)),
    popMessage: () => list.pop(),
    replaceMessage: (index, message) => list.splice(index, 1, structuredClone(message)),
    snapshot: (thing) => structuredClone(thing),
  };
}

function show(part: ai6.UIMessage["parts"][number]): string {
  if (part.type === "text") return part.providerMetadata?.reparto?.discarded ? `(${part.text})` : part.text;
  return ai6.isToolUIPart(part) ? `[${part.type} ${part.output ?? part.errorText ?? "waits"}]` : "";
}

const linesOf = (chat: { messages: ai6.UIMessage[] }) =>
  chat.messages.map(({ parts }) => parts.map(show).join(""));

describe.each([6, 7])("with the AI SDK %i", (version) => {
  const ai = (version === 6 ? ai6 : ai7) as typeof ai6;
  class Chat extends ai.AbstractChat<ai6.UIMessage> {}

  /** The handler begins again after each reply, so all replies have the same names of steps. */
  async function serve(answers: Answer[]) {
    const b = await balancer();
    const c = client(b.http, "http");
    const { model } = await provider("chat", answers);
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

  test("the code of the guide runs, and its model remembers the calls of tools", async () => {
    const guide = readFileSync("../../docs/guides/agents.md", "utf8");
    const [page, handler] = [...guide.matchAll(/```js\n(.*?)```/gs)].map(([, code]) => code!);
    const [beforeRendering, component] = page!.split("// In the component:");
    const b = await balancer();
    const { model, requests } = await provider("chat", [
      { calls: [["pay"]] },
      { text: "Done." },
      { text: "Yes." },
    ]);
    const pay = ai.tool({ inputSchema: z.object({}), execute: () => "paid" });
    const loop = `return async (_, context) => { const messages = []; for (let turn = 0; ; turn++) {${handler}} }`;
    worker(b.grpc, {
      chat: new Function("runAgent", "agent", loop)(
        runAgent,
        new ai.ToolLoopAgent({ model, tools: { pay } }),
      ),
    });
    const chat = new Chat({
      id: "c",
      transport: new TaskChatTransport(client(b.http, "http"), "chat"),
      state: stateOf([]),
    });
    await chat.sendMessage({ text: "Pay" });

    const program = `import { useChat } from "@ai-sdk/react";
      import { createClient } from "@reparto/sdk";
      import { createElement } from "react";
      import { renderToString } from "react-dom/server";
      const client = createClient({ baseUrl: "${b.http}" }), id = "c";
      ${beforeRendering}
      let send;
      function Page() {
        ${component}
        send = sendMessage;
        return messages.map(({ parts }) => parts.at(-1).text).join();
      }
      console.log(renderToString(createElement(Page)));
      await send({ text: "Sure?" });
      await client.close();`;
    const run = node("--input-type=module", "--eval", program);
    expect([await run.ended, run.output()]).toEqual([0, "Pay,Done.\n"]);
    const history = ["user", "assistant", "tool", "assistant", "user"].map((role) => ({ role }));
    expect(requests[2]).toMatchObject({ messages: history });
  });

  test("the support chat remembers a refund, after a failed reply and after it has begun again", async () => {
    const contents = `import { FakeClient } from "@reparto/sdk/testing";
      import { chat } from "./examples/support/chat.mjs";
      const c = new FakeClient({ keepFailures: true }).task("chat", chat);
      const id = await c.enqueue("chat", "");
      for (const text of ["refund 40", "error", "status"]) await c.send(id, "message", text);
      await c.idle();
      await c.answer(c.recorded.find((task) => task.function === "approve").id, "yes");
      await c.idle();
      let said = "";
      for await (const item of c.output(id, { kinds: ["data"], follow: false })) said += JSON.parse(item.text().slice(1)).text ?? "";
      console.log(said);`;
    const { outputFiles } = await build({
      stdin: { contents, resolveDir: "." },
      bundle: true,
      write: false,
      format: "esm",
      packages: "external",
      tsconfigRaw: {},
      alias: { ai: version === 6 ? "ai" : "ai-7" },
      define: { "process.env.TURNS": "2" },
    });
    const run = node("--input-type=module", "--eval", outputFiles[0]!.text);
    expect([await run.ended, run.output()]).toEqual([0, expect.stringContaining("Refunds paid: 1.")]);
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
