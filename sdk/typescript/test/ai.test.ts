// The adapter for the AI SDK, with both versions of the real one.

import { readFileSync } from "node:fs";
import { childTool, runAgent, type AgentOptions } from "@reparto/sdk/ai";
import { defineFunction, Fail, type Client, type StepKeys } from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import * as ai7 from "ai";
import * as ai6 from "ai-6";
import { describe, expect, expectTypeOf, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
// @ts-expect-error -- it has no types, since a worker in another process imports it too
import { calls, heard, says, scriptedModel, usage } from "./scripted-model.mjs";
import { all, balancer, client, directory, logger, node, proxy } from "./setup.js";

/** Returns the text that a reader of the output is left with. */
async function read(c: Client, id: string): Promise<string> {
  let items: { step: string; text(): string }[] = [];
  for await (const item of c.output(id, { kinds: ["data"] })) {
    if (item.restarted) items = [];
    if (item.restartedStep) items = items.filter(({ step }) => step !== item.restartedStep);
    items.push(item);
  }
  return items.map((item) => item.text()).join("");
}

const questions = (c: Client) => all(c.list({ manual: true, waiting: true, previews: true }));
const inputSchema = z.object({ amount: z.number().optional() });
const NOT_APPROVED = "This call of the tool was not approved.";

/** A model that makes these calls, and then says what it has heard. */
const calling = (...parts: object[]) =>
  scriptedModel((turn: number, { prompt }: { prompt: unknown }) => (turn ? says(heard(prompt)) : parts));

describe.each([6, 7])("with the AI SDK %i", (version) => {
  const ai = (version === 6 ? ai6 : ai7) as typeof ai6;

  async function start(settings: object, options?: AgentOptions, call: object = { prompt: "Hello" }) {
    const agent = new ai.ToolLoopAgent(settings as never);
    const results: Awaited<ReturnType<typeof agent.generate>>[] = [];
    const c = new FakeClient({ checkReplay: true, logger }).task("main", async (_, context) => {
      results.push(await runAgent(context, "a", agent, call as never, options));
      return results.at(-1)!.text;
    });
    const id = await c.enqueue("main", "");
    await c.idle();
    return { c, id, results, answer: async () => (await c.wait(id)).text() };
  }

  test("each request and each tool is a step, also if the calls have one ID", async () => {
    const double = vi.fn(({ amount }) => 2 * amount);
    const broken = vi.fn(() => Promise.reject(new Error("out of order")));
    async function* progress() {
      yield* ["half", "whole"];
    }
    const tools = {
      double: { inputSchema, execute: double },
      broken: { inputSchema, execute: broken },
      progress: { inputSchema, execute: progress },
    };
    const parts = [calls("double", { amount: 1 }), calls("double", { amount: 2 }), calls("broken")];
    const { c, id, answer, results } = await start({ model: calling(...parts, calls("progress")), tools });
    expect(await answer()).toBe("2|4|out of order|whole");
    expect([double.mock.calls.length, broken.mock.calls.length]).toEqual([2, 1]);
    expect((await c.get(id, { steps: true })).steps!.map(({ name }) => name).sort()).toEqual([
      "a/0/broken/2",
      "a/0/double/0",
      "a/0/double/1",
      "a/0/model",
      "a/0/progress/3",
      "a/1/model",
    ]);
    expect(results[0]!.totalUsage.totalTokens).toBe(10);
  });

  test("each call of a tool has a key of its own", async () => {
    const pay = { inputSchema, execute: (_: unknown, { stepKey }: StepKeys) => stepKey() };
    const { answer } = await start({ model: calling(calls("pay"), calls("pay")), tools: { pay } });
    expect(await answer()).toMatch(/^([\da-f]{32})\|(?!\1)[\da-f]{32}$/);
  });

  test("a reply keeps its reasoning, files and metadata, and only its text is output", async () => {
    const bytes = new Uint8Array([0, 255]);
    const providerMetadata = { test: { signature: "s" } };
    const long = "é".repeat(20_000);
    const parts = [
      { type: "response-metadata", id: "r1", timestamp: new Date(5) },
      { type: "reasoning-start", id: "t" },
      { type: "reasoning-delta", id: "t", delta: "hm", providerMetadata },
      { type: "reasoning-end", id: "t", providerMetadata: undefined },
      { type: "raw", rawValue: 1 },
      ...says("\ud83d", "\ude00", long),
      { type: "file", mediaType: "image/png", data: version === 6 ? bytes : { type: "data", data: bytes } },
    ];
    const { c, id, results } = await start({ model: scriptedModel(() => parts, `v${version - 3}`) });
    expect(await read(c, id)).toBe(`😀${long}`);
    expect(results[0]!.reasoning).toMatchObject([{ text: "hm", providerMetadata }]);
    expect([...results[0]!.files[0]!.uint8Array]).toEqual([0, 255]);
    expect(results[0]!.response).toMatchObject({ id: "r1", timestamp: new Date(5) });
  });

  const refusal = (statusCode: number) =>
    new ai.APICallError({ message: `status ${statusCode}`, url: "", requestBodyValues: {}, statusCode });

  test("passing errors get further tries, and the reader has the reply once", async () => {
    const script = vi
      .fn(() => says("Whole."))
      .mockRejectedValueOnce(refusal(429))
      .mockReturnValueOnce([...says("Bro"), { type: "error", error: { type: "overloaded" } }])
      .mockReturnValueOnce([...says("Cut"), { type: "error", error: refusal(200) }])
      .mockReturnValueOnce([...says("Sho"), "EOF"]);
    const onError = vi.fn();
    const { c, id } = await start(
      { model: scriptedModel(script), onError },
      { modelStep: { backoff: "1m" } },
    );
    await c.advance("1h");
    expect(await read(c, id)).toBe("Whole.");
    expect(script).toHaveBeenCalledTimes(5);
    expect(onError).not.toHaveBeenCalled();
  });

  test.each([
    [401, 1],
    [503, 6],
  ])("the status %i fails the task after %i requests", async (status, requests) => {
    const script = vi.fn(() => Promise.reject(refusal(status)));
    const { answer } = await start({ model: scriptedModel(script) }, { modelStep: { backoff: 0 } });
    await expect(answer()).rejects.toThrow(`status ${status}`);
    expect(script).toHaveBeenCalledTimes(requests);
  });

  test("an approval is a manual task, and all but a yes rejects the call", async () => {
    const execute = vi.fn(({ amount }) => `paid ${amount}`);
    let limit = 10;
    const needsApproval = ({ amount }: { amount: number }) => amount > limit;
    const model = calling(...[5, 20, 30, 40, 50].map((amount) => calls("pay", { amount }, `c${amount}`)));
    const onStepFinish = vi.fn();
    const settings = { model, tools: { pay: { inputSchema, execute, needsApproval } }, onStepFinish };
    const { c, answer } = await start(settings, { approvals: "ask", approvalTimeout: "1h" });
    const asked = c.recorded.filter((task) => task.function === "ask");
    const about = (amount: number) => asked.find((task) => task.text().includes(`${amount}`))!;
    expect(about(20).json()).toEqual({ tool: "pay", arguments: '{"amount":20}' });
    expect([asked.length, execute.mock.calls.length, onStepFinish.mock.calls.length]).toEqual([4, 1, 0]);

    limit = 100; // as by a deploy
    await c.answer(about(20).id, "Yes\n");
    await c.answer(about(30).id, "no");
    await c.answer(about(40).id, "yes", { fail: "REJECTED" });
    await c.advance("1h");
    expect(await answer()).toBe(["paid 5", "paid 20", NOT_APPROVED, NOT_APPROVED, NOT_APPROVED].join("|"));
    expect(execute).toHaveBeenCalledTimes(2);
  });

  const statuses: Record<string, string> = { ask: "user-approval", deny: "denied", allow: "approved" };
  test
    .runIf(version === 7)
    .each([
      statuses,
      ({ toolCall }: { toolCall: { toolName: string } }) => ({ type: statuses[toolCall.toolName] }),
    ])("toolApproval decides about a call: %#", async (toolApproval) => {
    const names = Object.keys(statuses);
    const tools = Object.fromEntries(names.map((name) => [name, { inputSchema, execute: () => name }]));
    const { c, answer } = await start({ model: calling(...names.map((n) => calls(n))), tools, toolApproval });
    const asked = await questions(c);
    expect(asked).toHaveLength(1);
    await c.answer(asked[0]!.id, "true");
    expect((await answer()).split("|").sort()).toEqual(["allow", "ask", "execution-denied"]);
  });

  test("a call that the given messages approve runs without a question", async () => {
    const request = { type: "tool-approval-request", approvalId: "q", toolCallId: "pay" };
    const messages = [
      { role: "assistant", content: [{ ...calls("pay"), input: {} }, request] },
      { role: "tool", content: [{ type: "tool-approval-response", approvalId: "q", approved: true }] },
    ];
    const tools = { pay: { inputSchema, execute: () => "paid", needsApproval: true } };
    expect(await (await start({ model: calling(), tools }, {}, { messages })).answer()).toBe("paid");
  });

  test("a tool can be a child, whose failure the model gets", async () => {
    const typed = defineFunction<{ amount: number }, number[]>("typed");
    const tools = {
      plain: childTool("plain", ai.tool({ inputSchema }), { priority: 3 }),
      typed: childTool(typed, ai.tool({ inputSchema })),
      failing: childTool("failing", ai.tool({ inputSchema })),
    };
    const model = calling(...Object.keys(tools).map((name) => calls(name, { amount: 7 })));
    const { c, answer } = await start({ model, tools });
    c.task("plain", (task) => `${task.text()} at ${task.priority}`);
    c.task(typed, (task) => [task.json().amount]);
    c.task("failing", () => Promise.reject(new Fail("SOLD_OUT", "none left")));
    expect(await answer()).toBe('{"amount":7} at 3|[7]|SOLD_OUT: none left');
  });

  test("the model gets a child's large integer as a string", async () => {
    const typed = defineFunction<object, (number | bigint)[]>("typed");
    const tools = { typed: childTool(typed, ai.tool({ inputSchema })) };
    const { c, answer } = await start({ model: calling(calls("typed")), tools });
    c.task(typed, () => [1234567890123456789n]);
    expect(await answer()).toBe('["1234567890123456789"]');
  });

  test("the model gets a tool's large integer as a string, and the handler as it is", async () => {
    const user = 1234567890123456789n;
    const execute = () => ({ user });
    const toModelOutput = ({ output }: { output: { user: bigint } }) => ({
      type: "json",
      value: [output.user + 1n],
    });
    const tools = {
      plain: { inputSchema, execute },
      converted: { inputSchema, execute, toModelOutput },
      throwing: { inputSchema, execute: () => Promise.reject({ user }) },
    };
    const model = calling(calls("plain"), calls("converted"), calls("throwing"));
    const { answer, results } = await start({ model, tools });
    expect(await answer()).toBe(`{"user":"${user}"}|["${user + 1n}"]|{"user":"${user}"}`);
    expect(results[0]!.steps[0]!.toolResults[0]!.output).toEqual({ user });
  });

  test("a tool's Fail ends the task, and the model is not asked again", async () => {
    const script = vi.fn(() => [calls("stop")]);
    const tools = { stop: { inputSchema, execute: () => Promise.reject(new Fail("FRAUD")) } };
    const { answer } = await start({ model: scriptedModel(script), tools });
    await expect(answer()).rejects.toMatchObject({ reason: "FRAUD" });
    expect(script).toHaveBeenCalledTimes(1);
  });

  test("cancelling the task aborts a request", async () => {
    let signal: AbortSignal | undefined;
    const model = scriptedModel((_: number, request: { abortSignal: AbortSignal }) => {
      signal = request.abortSignal;
      return new Promise((_, reject) => signal!.addEventListener("abort", reject));
    });
    const agent = new ai.ToolLoopAgent({ model });
    const c = new FakeClient().task("main", async (_, context) => {
      await runAgent(context, "a", agent, { prompt: "Hello" });
    });
    const id = await c.enqueue("main", "");
    await expect.poll(() => signal?.aborted).toBe(false);
    await c.cancel(id);
    await expect.poll(() => signal?.aborted).toBe(true);
  });

  test("the models of a name, of prepareCall and of prepareStep are durable", async () => {
    const first = vi.fn(() => [calls("look")]);
    const second = vi.fn(() => says("second"));
    const provider = ai.customProvider({ languageModels: { named: scriptedModel(first) } });
    vi.stubGlobal("AI_SDK_DEFAULT_PROVIDER", provider);
    onTestFinished(() => void vi.unstubAllGlobals());
    const tools = { look: { inputSchema, execute: () => "seen" } };
    const { answer } = await start({
      model: calling(),
      prepareCall: (settings: object) => ({ ...settings, model: "named", tools }),
      prepareStep: ({ stepNumber }: { stepNumber: number }) => ({
        model: stepNumber ? scriptedModel(second) : undefined,
      }),
    });
    expect(await answer()).toBe("second");
    expect([first.mock.calls.length, second.mock.calls.length]).toEqual([1, 1]);

    const named = await start({ model: calling(), prepareStep: () => ({ model: "named" }) });
    await expect(named.answer()).rejects.toThrow('return gateway("named")');
  });

  test("without a stream there is no output, and a structured result works", async () => {
    const content = [{ type: "text", text: '{"amount":3}' }];
    const doGenerate = vi.fn(() => ({ content, finishReason: { unified: "stop" }, usage, warnings: [] }));
    const output = ai.Output.object({ schema: inputSchema });
    const { c, id, results } = await start(
      { model: { ...calling(), doGenerate }, output },
      { stream: false },
    );
    expect([await read(c, id), results[0]!.output]).toEqual(["", { amount: 3 }]);
    expect(doGenerate).toHaveBeenCalledTimes(1);
  });
});

test("the types are the agent's, and other agents and options are refused", async () => {
  const model = calling();
  const call = { prompt: "Hello" };
  const tools = { look: childTool("look", ai7.tool({ inputSchema })) };
  const agent = new ai7.ToolLoopAgent({ model, tools, output: ai7.Output.object({ schema: inputSchema }) });
  const misspelt = runAgent(undefined as never, "a", agent, call, { streams: false } as never);
  expectTypeOf<Awaited<typeof misspelt>["output"]>().toEqualTypeOf<{ amount?: number }>();
  await expect(misspelt).rejects.toThrow("streams");
  const other = { generate: async (_: object) => "" };
  await expect(runAgent(undefined as never, "a", other, call)).rejects.toThrow("pass a ToolLoopAgent");
});

test("a stream that counts no tokens gets a warning", async () => {
  const finish = { type: "finish", finishReason: { unified: "stop" }, usage: { ...usage, outputTokens: {} } };
  const agent = new ai6.ToolLoopAgent({ model: scriptedModel(() => [finish, "EOF"]) });
  const warn = vi.fn();
  const c = new FakeClient({ logger: { ...logger, warn } }).task("uncounted", async (_, context) => {
    await runAgent(context, "a", agent, { prompt: "Hello" });
  });
  await c.wait(await c.enqueue("uncounted", ""));
  expect(warn.mock.calls.join()).toContain("includeUsage");
});

test("the code of the guide runs", async () => {
  const blocks = readFileSync("../../docs/guides/agents.md", "utf8").matchAll(/```ts\n(.*?)```/gs);
  const code = [...blocks]
    .map(([, block]) => block)
    .join("")
    .replace("MESSAGES = 50", "MESSAGES = 2");
  const program = `import { FakeClient } from "@reparto/sdk/testing";
    import { calls, heard, says, scriptedModel } from "./test/scripted-model.mjs";
    const both = [calls("find", { number: 7 }), calls("refund", { number: 7 })];
    const model = scriptedModel((turn, { prompt }) => (turn ? says(heard(prompt)) : both));
    const worker = new FakeClient().task("orders.find", () => "sent");
    ${code}
    const id = await worker.enqueue("support", "Refund order 7");
    await worker.idle();
    await worker.answer(worker.recorded.find((task) => task.function === "approve").id, "yes");
    console.log((await worker.wait(id)).text());
    await worker.enqueue("chat", '[{"role":"assistant","content":"Hi."}]', { id: "c" });
    for (const text of "ab") await worker.send("c", "message", text);
    await worker.idle();
    const history = (await worker.get("c", { payload: true })).payload.json();
    console.log(history.filter(({ role }) => role === "user").map(({ content }) => content).join());`;
  const run = node("--input-type=module", "--eval", program);
  expect([await run.ended, run.output()]).toEqual([0, "sent|refunded order 7\na,b\n"]);
});

test.each([
  ["worker", "ai"],
  ["balancer", "ai-6"],
])(
  "after kill -9 of the %s at each point, nothing finished runs twice (%s)",
  { timeout: 400_000 },
  async (victim, ai) => {
    const window = victim === "worker" ? "1ms" : "2m";
    const flags = [`--store=file:${directory()}`, `--claim-window=${window}`, `--reconnect-window=${window}`];
    let b = await balancer(...flags);
    const network = await proxy(b.grpc);
    const c = client(network.url);
    const startWorker = () => node("test/agent-worker.mjs", network.url, ai);
    const workers = [startWorker()];
    const id = await c.enqueue("main", "", { maxAttempts: 20, backoff: { initial: 1, maximum: 1 } });
    const output = read(c, id);
    const saved = async () => (await c.get(id, { steps: true })).steps!.map(({ name }) => name);

    async function pass(point: string) {
      await workers.at(-1)!.prints(`at ${point}.`);
      workers.at(-1)!.child.stdin.write(`${point}\n`);
    }

    async function kill() {
      if (victim === "worker") {
        workers.at(-1)!.child.kill("SIGKILL");
        workers.push(startWorker());
        return;
      }
      network.target = "http://127.0.0.1:2"; // another test may get the old port
      await b.stop("SIGKILL");
      b = await balancer(...flags);
      network.target = b.grpc;
    }

    /** For each step, how many workers had been started when it was saved. */
    const finished = new Map<string, number>();
    async function finish(point: string, step: string) {
      await pass(point);
      await expect.poll(saved).toContain(step);
      finished.set(point, workers.length);
    }

    async function killAt(point: string) {
      await workers.at(-1)!.prints(`at ${point}.`);
      await kill();
    }

    async function request(turn: number) {
      await killAt(`request ${turn}`);
      await pass(`request ${turn}`);
      await expect
        .poll(async () => (await all(c.output(id, { follow: false }))).map(({ step }) => step))
        .toContain(`a/${turn}/model`);
      await killAt(`reply ${turn}`);
      if (victim === "worker") await pass(`request ${turn}`);
      await finish(`reply ${turn}`, `a/${turn}/model`);
      finished.set(`request ${turn}`, workers.length);
    }

    await request(0);
    for (const [tool, position] of Object.entries({ count: 3, broken: 2, find: 1 })) {
      await killAt(tool);
      await finish(tool, `a/0/${tool}/${position}`);
    }
    await request(1);
    await expect.poll(() => questions(c)).toHaveLength(1);
    await kill();
    await c.answer((await questions(c))[0]!.id, "yes");
    await killAt("refund");
    await finish("refund", "a/1/refund/1");
    await request(2);
    await killAt("end");
    await pass("end");

    const answer = 'Heard: found|out of order|{"parcels":2}|refunded';
    expect((await c.wait(id)).text()).toBe(answer);
    expect(await output).toBe(`Turn 0. Turn 1. ${answer}`);
    for (const [point, started] of finished) {
      const since = workers.slice(started - 1).map((worker) => worker.output());
      expect(since.join().split(`at ${point}.`).length - 1, point).toBe(1);
    }
  },
);
