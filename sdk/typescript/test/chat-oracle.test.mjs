// The real useChat in Chromium: a chat's task must give the page what a plain route of the AI SDK does.

import { readFileSync } from "node:fs";
import { TaskChatTransport } from "@reparto/sdk";
import { childTool } from "@reparto/sdk/ai";
import { buildSync } from "esbuild";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { z } from "zod";
import { workerToken } from "../examples/support/login.mjs";
import { MOMENTS } from "./chat-script.mjs";
import { Stage } from "./chat-stage.mjs";
import { playBack } from "./recording.js";
import { balancer, node, worker } from "./setup.js";

const stage = new Stage();
beforeAll(() => stage.start());
afterAll(() => stage.stop());

/** Leaves out the random IDs of messages and approvals. */
function comparable(messages) {
  const withoutId = (value) => ({ ...value, id: undefined });
  const text = JSON.stringify(messages.map(withoutId), (key, value) =>
    key === "approval" ? withoutId(value) : value,
  );
  return JSON.parse(text);
}

function linesOf(messages) {
  const show = ({ type, text, state, toolCallId }) => (toolCallId ? `[${type} ${state}]` : (text ?? ""));
  return messages.map(({ parts }) => parts.map(show).join(""));
}

const lastPrompt = (chat) => JSON.stringify(chat.script.prompts.at(-1));
const hasLines = (chat, lines) => expect.poll(async () => linesOf(await chat.messages())).toEqual(lines);
const endsWith = (chat, messages) =>
  expect.poll(async () => comparable(await chat.messages())).toEqual(messages);

async function answerInPage(chat, answer) {
  const { parts } = (await chat.messages()).at(-1);
  for (const { approval } of parts.filter(({ state }) => state === "approval-requested"))
    await chat.call("addToolApprovalResponse", { id: approval.id, ...answer });
}

describe.each(["ai-6", "ai"])("with the package %s", (ai) => {
  const open = (config) => stage.open({ ai, ...config });

  /** Acts on a plain route and on a task. The pages, a reload, the effects and the model's prompts must agree. */
  async function compare(act, { differs = [], ...config } = {}) {
    const ends = [];
    let chat;
    for (const isPlain of [true, false]) {
      chat = await open({ ...config, isPlain });
      const midway = await act(chat);
      await chat.idle();
      const view = await chat.view();
      const end = { ...view, ...chat.script, messages: comparable(view.messages), midway };
      for (const field of ["held", ...differs]) delete end[field];
      ends.push(JSON.parse(JSON.stringify(end)));
    }
    expect(ends[1]).toEqual(ends[0]);
    expect(await chat.history()).toStrictEqual(await chat.messages());
    return chat;
  }

  /** Returns the messages with which an undisturbed page of a plain route ends. */
  async function oracle(...texts) {
    const plain = await open({ isPlain: true });
    plain.script.holds = false;
    for (const text of texts) await plain.say(text);
    return comparable(await plain.messages());
  }

  describe("as with a plain route", () => {
    test.each([
      "text around calls",
      "a dynamic tool",
      "a tool that fails",
      "invalid calls",
      "a repaired call",
      "long results in parallel",
      "one ID for all calls",
      "a tool at the provider",
    ])("%s", async (text) => {
      await compare(
        async (chat) => {
          await chat.say(text);
          await chat.shows("Done.");
          await chat.say("next");
        },
        { ui: { redactToolErrors: false } },
      );
    });

    test.each([{}, { sendSources: true, sendReasoning: false }])(
      "reasoning, sources and a file: %o",
      async (ui) => {
        await compare((chat) => chat.say("reasoning, sources and a file"), { ui });
      },
    );

    test("metadata and masked errors", async () => {
      const messageMetadata = ({ part }) => {
        if (part.type === "start") return { about: { model: "m" } };
        if (part.type === "finish-step") return { step: part.finishReason };
        if (part.type === "finish") return { about: { tokens: part.totalUsage.totalTokens } };
      };
      const ui = { messageMetadata, onError: () => "Oops." };
      await compare((chat) => chat.say("a tool that fails"), { ui });
    });

    test("a file and metadata from the user", async () => {
      const files = [
        { type: "file", mediaType: "image/png", filename: "a.png", url: "data:image/png;base64,AAAA" },
      ];
      await compare(async (chat) => {
        await chat.call("sendMessage", { text: "look", files, metadata: { at: 1 } });
        await chat.say("next");
      });
    });

    test("a preliminary result", async () => {
      await compare(async (chat) => {
        await chat.begin("slow tool");
        await chat.shows("begun");
        const midway = comparable(await chat.messages());
        await chat.release();
        return midway;
      });
    });

    test("regenerate and edit", async () => {
      await compare(async (chat) => {
        for (const text of ["one", "two", "three"]) await chat.say(text);
        await chat.call("regenerate");
        const [first, , , secondReply] = await chat.messages();
        await chat.call("regenerate", { messageId: secondReply.id });
        await chat.call("sendMessage", { text: "uno", messageId: first.id });
        await chat.say("dos");
      });
    });

    test("Retry after a 400", async () => {
      await compare(async (chat) => {
        await chat.say("refused");
        const { status, error } = await chat.view();
        await chat.call("regenerate");
        return { status, error };
      });
    });

    test("Retry after a tool, but that runs once", async () => {
      const act = (chat) => chat.say("mail, then refused").then(() => chat.call("regenerate"));
      const chat = await compare(act, { differs: ["effects", "prompts"] });
      expect(chat.script.effects).toEqual(["mail for customers/alice"]);
    });

    test.each([{ approved: true }, { approved: false, reason: "too much" }])(
      "the user answers %o",
      async (answer) => {
        const act = async (chat) => {
          await chat.say("pay");
          const midway = comparable(await chat.messages());
          await answerInPage(chat, answer);
          await chat.shows("Done.");
          expect(lastPrompt(chat)).toContain(answer.reason ?? '"name":"pay"');
          return midway;
        };
        await compare(act, { approveInPage: true, differs: ["prompts"] });
      },
    );

    test("approvals side by side after a reload, and another in the next turn", async () => {
      const act = async (chat) => {
        await chat.say("pay twice");
        if (!chat.config.isPlain) await chat.reload();
        await expect.poll(() => chat.view()).toMatchObject({ status: "ready", finishReason: "tool-calls" });
        await answerInPage(chat, { approved: true });
        await chat.shows('"toolCallId":"c","state":"approval-requested"');
        await chat.idle();
        await answerInPage(chat, { approved: true });
        await chat.shows("Done.");
      };
      await compare(act, { approveInPage: true });
    });

    test.runIf(ai === "ai")("rules that approve and deny", async () => {
      const toolApproval = { find: "approved", mail: { type: "denied", reason: "no mail" } };
      await compare((chat) => chat.say("rules"), { settings: { toolApproval } });
    });
  });

  describe("the same messages", () => {
    test("after a reload at each moment of a reply", async () => {
      const expected = await oracle("moments");
      const chat = await open();
      const histories = [];
      await chat.begin("moments");
      for (const { type } of MOMENTS.flat()) {
        await chat.isHeld();
        histories.push(await chat.history());
        await (type === "tool-input-end" ? chat.reload() : chat.show());
        await chat.release();
      }
      await endsWith(chat, expected);
      for (const preloaded of histories) {
        await chat.show({ preloaded, tellsTransport: true });
        await endsWith(chat, expected);
      }
      expect(chat.script.prompts).toHaveLength(2);
    });

    test("in a second tab, after leaving and coming back, and with a server's history", async () => {
      const expected = await oracle("hi", "writing");
      const chat = await open();
      await chat.say("hi");
      await chat.begin("writing");
      await chat.shows("Half");
      const preloaded = await chat.history();
      const second = await chat.inSecondTab();
      // More often than a browser has connections.
      for (let visit = 0; visit < 7; visit++) {
        await open();
        await chat.show();
        await expect.poll(() => chat.view()).toMatchObject({ status: "streaming" });
      }
      await chat.release();
      await endsWith(chat, expected);
      await endsWith(second, expected);
      await chat.reload({ preloaded });
      await endsWith(chat, expected);
    });

    test("after a reload while a message waits", async () => {
      const expected = await oracle("writing", "next");
      const chat = await open();
      await chat.begin("writing");
      await chat.shows("Half");
      await chat.begin("next");
      await expect.poll(() => chat.history()).toHaveLength(4);
      await chat.reload();
      await chat.release();
      await endsWith(chat, expected);
    });

    test("after the worker is killed amid a response", async () => {
      const expected = await oracle("later turn");
      const fn = `chat.killed.${ai}`;
      const doomed = node("test/chat-worker.mjs", stage.balancer.grpc, workerToken, fn, ai);
      const chat = await open({ fn });
      await chat.begin("later turn");
      await chat.shows("Half");
      doomed.child.kill("SIGKILL");
      stage.work(fn);
      await chat.release();
      await chat.idle();
      const messages = await chat.messages();
      if (ai === "ai-6")
        messages[1].parts = messages[1].parts.filter((part) => !part.providerMetadata?.reparto?.discarded);
      expect(comparable(messages)).toEqual(expected);
      expect(comparable(await chat.history())).toEqual(expected);
      expect(chat.script.effects).toEqual(["mail for customers/alice"]);
    });

    test.each(["message", "confirmation", "reply"])("after Retry for a lost %s", async (lost) => {
      const expected = await oracle("hi", "text around calls");
      const chat = await open();
      await chat.say("hi");
      await chat.tab.route(lost === "reply" ? /ReadOutput$/ : /SendSignal$/, async (route) => {
        if (lost === "confirmation") await route.fetch();
        const headers = { ...route.request().headers(), authorization: "Bearer expired" };
        await route.continue({ headers });
      });
      await chat.say("text around calls");
      await chat.tab.unrouteAll();
      expect(await chat.view()).toMatchObject({ status: "error" });
      if (lost !== "message")
        await expect.poll(async () => comparable(await chat.history())).toEqual(expected);
      await chat.call("regenerate");
      await endsWith(chat, expected);
      expect(chat.script.effects).toHaveLength(2);
    });
  });

  const handlers = ai === "ai-6" ? [{ ownLoop: false }, { ownLoop: true }] : [{ ownLoop: false }];
  describe.each(handlers)("%o", (config) => {
    const child = childTool("unserved", { inputSchema: z.object({}) });

    test.each([
      ["silent", ""],
      ["writing", "Half "],
      ["later turn", "[tool-find output-available]Half "],
      ["slow tool", "[tool-slow output-error]"],
      ["pay twice", "[tool-pay output-error][tool-pay output-error]"],
      ["child", "[tool-child output-error]"],
    ])("Stop ends the second reply, and the chat goes on: %s", async (text, rest) => {
      const chat = await open({ ...config, settings: { tools: { child } } });
      await chat.say("hi");
      await chat.begin(text);
      await (/pay|child/.test(text) ? chat.question() : chat.isHeld());
      await chat.call("stop");
      await chat.shows('"stopped":true');
      await chat.say("next");
      await hasLines(chat, ["hi", "Reply 1 to hi.", text, rest, "next", expect.stringContaining("to next.")]);
      expect(await chat.history()).toEqual(await chat.messages());
      expect(chat.script.effects.join()).not.toMatch(/mail|pay/);
      expect(lastPrompt(chat).includes("Half")).toBe(rest.includes("Half"));
      expect((await stage.alice.get(chat.id)).unreadSignals).toBeUndefined();
      if (!config.ownLoop) expect(await chat.openChildren()).toEqual([]);
    });

    test("no tool begins after Stop, also of a message that waits, and Retry answers that", async () => {
      const chat = await open(config);
      await chat.begin("silent");
      await chat.isHeld();
      await chat.begin("rules");
      await chat.call("stop");
      await chat.release();
      await chat.shows('"stopped":true');
      expect(chat.script.effects).toEqual([]);
      await chat.call("regenerate");
      await chat.shows("Done.");
      expect(await chat.history()).toEqual(await chat.messages());
    });

    test("what is unsupported is refused once", async () => {
      const chat = await open(config);
      await chat.say("locate");
      await chat.call("addToolOutput", { tool: "locate", toolCallId: "locate", output: "Madrid" });
      await chat.call("sendMessage");
      const error = async () => (await chat.view()).error; // it changes when React has rendered
      await expect.poll(error).toContain("give the tool an execute");
      await chat.call("sendMessage", { parts: [{ type: "data-x", data: 1 }] });
      await expect.poll(error).toContain('"data-x"');
      await chat.say("next");
      await chat.shows("to next.");
    });
  });

  test("only the staff approves, the model gets their reason, and another user gets nothing", async () => {
    const chat = await open();
    await chat.begin("pay");
    await hasLines(chat, ["pay", "Wait.[tool-pay approval-requested][tool-find output-available]"]);
    const id = await chat.question();
    await expect(stage.alice.answer(id, "yes")).rejects.toMatchObject({ reason: "MAY_NOT_ANSWER" });
    const bob = new TaskChatTransport(stage.clientOf("bob"), "chat");
    await bob.stop(chat.id);
    expect(await bob.history(chat.id)).toEqual([]);
    await stage.staff.answer(id, "Over the limit.", { fail: "REJECTED" });
    await hasLines(chat, ["pay", "Wait.[tool-pay output-denied][tool-find output-available]Done."]);
    expect(lastPrompt(chat)).toContain("Reason: Over the limit.");
  });

  test("a new message ends a question that the user has ignored, and follows a 400", async () => {
    const chat = await open({ approveInPage: true });
    for (const text of ["pay", "refused", "next"]) await chat.say(text);
    await chat.shows("to next.");
    expect(chat.script.effects).toEqual(["find for customers/alice"]);
    expect(lastPrompt(chat)).not.toContain("refused");
  });
});

test("the code of the guide to web pages runs", async () => {
  const b = await balancer(`--http-origin=${stage.origin}`);
  worker(b.grpc, { sum: () => "6", dictate: (task, { emit }) => emit(task.text()) });
  const guide = readFileSync("../../docs/guides/http.md", "utf8").replaceAll("http://localhost:8080", b.http);
  const [fetching, streaming, signedIn] = [...guide.matchAll(/```j\w+\n(.*?)```/gs)].map(([, code]) => code);
  const contents = `document.body.append(document.createElement("output"));
    const session = { accessToken: "token" }, console = { log: (sum) => (document.title = sum) };
    ${fetching}${streaming}
    { ${signedIn} page.append(": ", (await client.get(id)).state); }`;
  const { outputFiles } = buildSync({
    stdin: { contents, resolveDir: "." },
    bundle: true,
    format: "esm",
    write: false,
  });
  const tab = await stage.tab("ai-6", "second");
  await tab.addScriptTag({ type: "module", content: outputFiles[0].text });
  await expect.poll(() => tab.textContent("output")).toBe("one two three: succeeded");
  expect(await tab.title()).toBe("6");
});

describe("after 0.6.0", () => {
  // What the reader of that release has made of its worker's output, without the unfinished reply.
  const history = JSON.parse(readFileSync("test/testdata/chat-history-0.6.0.json", "utf8"));

  test("its chat is read as before, and goes on across the upgrade", async () => {
    const [fn, id] = ["chat.upgraded", "upgraded"];
    const chat = await stage.open({ ai: "ai-6", fn, id, ownLoop: true });
    await stage.alice.enqueue(fn, "", { id });
    for (const [i, text] of ["a tool that fails", "text around calls", "pay"].entries())
      await stage.alice.send(id, "message", text, { id: `m${i}` });
    await playBack("chat-0.6.0.json", stage.balancer.grpc, fn, workerToken);
    expect((await chat.history()).slice(0, -1)).toEqual(history);
    stage.work(fn);
    await stage.staff.answer(await chat.question(), "yes");
    await chat.reload();
    await chat.shows("Done.");
    await chat.idle();
    await chat.say("next");
    const messages = await chat.messages();
    expect(linesOf(messages).slice(-3)).toEqual([
      "Wait.[tool-pay output-available][tool-find output-available]Done.",
      "next",
      "Reply 2 to next.",
    ]);
    expect(messages.slice(0, 5)).toEqual(history);
    expect(await chat.history()).toEqual(messages);
    expect(chat.script.effects).toEqual(["pay for customers/alice"]);
  });

  test("a loop of its manual gives a page no more secrets", async () => {
    const chat = await stage.open({ ai: "ai-6", ownLoop: true });
    for (const text of [
      "reasoning, sources and a file",
      "a tool that fails",
      "invalid calls",
      "long results in parallel",
    ])
      await chat.say(text);
    await chat.begin("pay");
    await stage.staff.answer(await chat.question(), "no");
    await chat.idle();
    expect(linesOf(await chat.messages()).at(-1)).toBe(
      "Wait.[tool-pay output-denied][tool-find output-available]Done.",
    );
    expect(JSON.stringify(await chat.messages())).not.toMatch(/Hm\.|out of stock|AAAA/);
  });
});
