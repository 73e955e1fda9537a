// Agents on the providers' real clients: with providers that fail, and across deploys.

import { childTool, runAgent, type AgentOptions } from "@reparto/sdk/ai";
import { Snooze, type TaskContext } from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import * as ai7 from "ai";
import * as ai6 from "ai-6";
import { describe, expect, test, vi } from "vitest";
import { API_KEY, APIS, DONE, inputSchema, PAY, PROMPT, schema, shop, SHOPPING } from "./ai-scenarios.js";
import type { Api, Sdk } from "./ai-scenarios.js";
import { provider, type Answer } from "./providers.js";
import { logger } from "./setup.js";

async function start(handler: (context: TaskContext) => Promise<string | void>, checkReplay = false) {
  const c = new FakeClient({ logger, checkReplay }).task("main", (_, context) => handler(context));
  const id = await c.enqueue("main", "");
  await c.idle();
  const answer = async () => (await c.wait(id)).text();
  return { c, id, answer };
}

describe.each([6, 7])("with the AI SDK %i", (version) => {
  const ai = (version === 6 ? ai6 : ai7) as Sdk;
  const agentOf = (settings: object) => new ai.ToolLoopAgent(settings as never);
  const ask = (context: TaskContext, settings: object, options?: AgentOptions) =>
    runAgent(context, "a", agentOf(settings), PROMPT, { modelStep: { backoff: 0 }, ...options });

  async function run(api: Api, answers: Answer[], settings?: object, options?: AgentOptions) {
    const { model, requests } = await provider(version, api, answers);
    const task = await start(async (context) => (await ask(context, { model, ...settings }, options)).text);
    return { ...task, requests };
  }

  describe.each(APIS)("and the API %s", (api) => {
    test("a stream that is cut or fails is asked for again, and its calls don't run", async () => {
      const execute = vi.fn();
      const answers = [{ ...PAY, error: "overloaded_error" }, { ...PAY, cut: Promise.resolve() }, DONE];
      const { answer } = await run(api, answers, { tools: { pay: { inputSchema, execute } } });
      expect([await answer(), execute.mock.calls]).toEqual([DONE.text, []]);
    });

    test("a stalled stream times out", async () => {
      const options = { stallTimeout: 50, modelStep: { attempts: 1 } };
      const { answer } = await run(api, [{ ...DONE, cut: new Promise(() => {}) }], {}, options);
      await expect(answer()).rejects.toThrow("has sent nothing for 50 ms");
    });

    test.each([
      [{ status: 400, error: "context_length_exceeded" }, 1],
      [{ error: "context_length_exceeded", ...DONE }, 1],
      [{ status: 429, error: "insufficient_quota" }, 1],
      [{ status: 503, error: "down", headers: { "retry-after-ms": "1" } }, 6],
    ])("%j fails the task after %i requests", async (refusal, count) => {
      const { answer, requests } = await run(api, Array(20).fill(refusal), { maxRetries: 2 });
      await expect(answer()).rejects.toThrow(refusal.error);
      expect(requests).toHaveLength(count);
    });
  });

  test.each([0, "1m"] as const)(
    "a server whose streams all look cut is asked without one, after %s",
    async (backoff) => {
      const answers = Array(6).fill({ ...DONE, lacks: ["finish reason", "usage"] });
      const { c, answer, requests } = await run("chat", answers, {}, { modelStep: { backoff } });
      await c.advance("1h");
      expect([await answer(), requests.length]).toEqual([DONE.text, 2]);
    },
  );

  test("a server may refuse to count the tokens of a stream", async () => {
    const { answer } = await run("compatible", [{ status: 400, error: "stream_options" }, DONE]);
    expect(await answer()).toBe(DONE.text);
  });

  test.each([() => "3000", () => new Date(Date.now() + 3_000_000).toUTCString()])(
    "Retry-After replaces the backoff: %#",
    async (after) => {
      const { c, requests } = await run("chat", [{ status: 429, headers: { "retry-after": after() } }, DONE]);
      await c.advance("45m");
      expect(requests).toHaveLength(1);
      await c.advance("6m");
      expect(requests).toHaveLength(2);
    },
  );

  test.each([
    [{ output: ai.Output.object({ schema }) }, { text: '{"city": "Rome"}' }],
    [{ toolChoice: "required", tools: { pay: { inputSchema } } }, PAY],
  ])("a retry gets past an unusable reply: %#", async (settings, usable) => {
    for (const replyTo of [undefined, { id: "1", text: () => "Hello" }]) {
      const { c, id, answer } = await run("chat", [DONE, usable], settings, { replyTo });
      await expect(answer()).rejects.toThrow(/No object|tool/);
      await c.retry(id);
      expect(await answer()).toBe(usable.text);
    }
  });

  test("a retry asks again after a failed reply, unless the handler has gone on", async () => {
    for (const fallsBack of [false, true]) {
      const { model, requests } = await provider(version, "chat", [{ status: 401 }, DONE]);
      const replyTo = { id: "1", text: () => "Hello" };
      const { c, id, answer } = await start(async (context) => {
        const reply = await ask(context, { model }, { replyTo }).catch(async (error: unknown) => {
          if (fallsBack) await context.step("fallback", () => "mailed");
          throw error;
        });
        return reply.text;
      });
      await expect(answer()).rejects.toThrow();
      await c.retry(id);
      const outcome = await answer().catch(() => "failed");
      expect([outcome, requests.length]).toEqual(fallsBack ? ["failed", 1] : [DONE.text, 2]);
    }
  });

  test.each([
    [{ text: "long".repeat(500) }, "2000 characters for 5 tokens"],
    [{ status: 401, headers: { "set-cookie": API_KEY } }, "status 401"],
  ])("a caught error is the AI SDK's in each pass: %#", async (reply, expected) => {
    const { model, requests } = await provider(version, "chat", [reply]);
    let caught: unknown;
    const { c, answer } = await start(async (context) => {
      const error = await ask(context, { model, output: ai.Output.object({ schema }) }).catch((e) => e);
      await context.sleep("later", "1m");
      caught = error;
      if (ai.APICallError.isInstance(error)) return `status ${error.statusCode}`;
      if (!ai.NoObjectGeneratedError.isInstance(error)) throw error;
      return `${error.text?.length} characters for ${error.usage?.totalTokens} tokens`;
    }, true);
    await c.advance("1m");
    expect([await answer(), requests.length]).toEqual([expected, 1]);
    expect(JSON.stringify(caught)).not.toMatch(new RegExp(`${API_KEY}|${PROMPT.prompt}`));
  });

  test("an interrupted tool adds to the changes of a saved one", async () => {
    const { model } = await provider(version, "chat", SHOPPING);
    const effect = vi.fn(String);
    const interrupt = vi.fn().mockImplementationOnce(() => {
      throw new Snooze("1m");
    });
    const { c } = await start(
      async (context) => (await ask(context, { model, ...shop(effect, interrupt) })).text,
    );
    await c.advance("1m");
    expect(effect.mock.results).toMatchObject([{ value: "2,5,1,5,gift," }]);
  });

  test("a context that outlives its pass is not turned back", async () => {
    const settings = shop(String);
    Object.assign(settings.tools.order, { needsApproval: true });
    const { c, answer } = await run("chat", SHOPPING, settings, { approvalTimeout: "1m" });
    const { items } = settings.experimental_context.cart;
    expect(items.splice(0)).toHaveLength(2);
    await c.advance("2m");
    expect([await answer(), items]).toEqual([DONE.text, []]);
  });

  describe("after a deploy", () => {
    const execute = vi.fn(() => "paid");
    const offer = (more?: object) => ({ tools: { pay: { inputSchema, execute, ...more } } });
    const versions: Record<string, object> = {
      free: offer(),
      asking: offer({ needsApproval: true }),
      threshold: offer({ needsApproval: ({ amount = 0 }) => amount > 50 }),
      strict: offer({ inputSchema: schema }),
      child: { tools: { pay: childTool("pay", { inputSchema }) } },
      returning: offer({ execute: undefined }),
      removed: {},
      ...(version === 7 && { denying: { ...offer(), toolApproval: { pay: "denied" } } }),
    };
    const names = Object.keys(versions);

    test.each(names)("a call keeps the outcome that it had with the tool %s", async (first) => {
      execute.mockClear();
      const { model } = await provider(version, "chat", [PAY]);
      const results: unknown[] = [];
      let settings = versions[first];
      const { c, id, answer } = await start(async (context) => {
        const stopWhen = ai.stepCountIs(first === "returning" ? 2 : 1);
        const result = await ask(context, { model, ...settings, stopWhen });
        results.push(result.toolResults[0]?.output);
        for (const name of names) await context.receive(name, "message");
      });
      c.task("pay", execute);
      if (first === "asking") {
        settings = versions.free; // the open question still counts
        await c.answer(c.recorded.at(-1)!.id, "no");
      }
      for (const name of names) {
        await c.idle();
        settings = versions[name];
        await c.send(id, "message", "");
      }
      await answer();
      const pays = ["free", "threshold", "child"].includes(first);
      expect(execute).toHaveBeenCalledTimes(Number(pays));
      expect(results).toEqual([first, ...names].map(() => (pays ? "paid" : undefined)));
    });

    test("the model gets the result of a removed tool, and is not offered it", async () => {
      const { model, requests } = await provider(version, "chat", [PAY, { status: 401 }, DONE]);
      let settings = versions.free;
      const { c, id, answer } = await start(
        async (context) => (await ask(context, { model, ...settings })).text,
      );
      settings = versions.removed;
      await c.retry(id);
      await answer();
      expect(requests[2]).toEqual({ ...requests[1], tools: undefined, tool_choice: undefined });
    });

    test("a call without an outcome, as 0.5.0 left a refused one, does not run once the next reply is saved", async () => {
      const { model } = await provider(version, "chat", [PAY, DONE]);
      const pay = vi.fn();
      let isOld = true;
      const { c, id, answer } = await start(async (context) => {
        if (!isOld) return (await ask(context, { model, ...offer({ execute: pay }) })).text;
        for (const turn of [0, 1])
          await context.step(`a/${turn}/model`, () => model.doGenerate({ prompt: [] }));
        await context.receive("next", "message");
      });
      isOld = false;
      await c.send(id, "message", "");
      expect([await answer(), pay.mock.calls]).toEqual([DONE.text, []]);
    });
  });
});

const code = { inputSchema, experimental_toolCaller: { type: "local", bind: () => ({ inputSchema }) } };
test.each([
  ["experimental_steering", {}, { experimental_steering: {} }],
  [
    'the tool "code"',
    { tools: { code, pay: { inputSchema } }, experimental_toolCallers: { pay: ["code"] } },
    {},
  ],
])("%s is refused before the first request", async (name, settings, call) => {
  const { model, requests } = await provider(7, "chat", [DONE]);
  const agent = new ai7.ToolLoopAgent({ model, ...settings } as never);
  const { answer } = await start(
    async (c) => (await runAgent(c, "a", agent, { ...PROMPT, ...call } as never)).text,
  );
  await expect(answer()).rejects.toThrow(`runAgent can't keep ${name}`);
  expect(requests).toEqual([]);
});
