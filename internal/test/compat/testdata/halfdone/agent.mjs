// The agent of stories_test.go on the AI SDK. Its arguments are ADDRESS and PHASE.

import { createRequire } from "node:module";
import { pathToFileURL } from "node:url";

const { Worker } = await import(pathToFileURL("dist/node.js"));
const { runAgent } = await import(pathToFileURL("dist/ai.js"));
const { jsonSchema, ToolLoopAgent } = createRequire(pathToFileURL("package.json"))("ai");

const [balancer, phase] = process.argv.slice(2);
const worker = new Worker({ balancer });

/** The tools that the model calls in each turn. Afterwards it repeats what they have returned. */
const turns = [["find", "track"], ["refund"]];

function* reply(task, prompt) {
  const turn = prompt.filter(({ role }) => role === "assistant").length;
  console.log("effect", task.id, `model/${turn}`);
  const results = prompt.filter(({ role }) => role === "tool").flatMap(({ content }) => content);
  yield { type: "text-start", id: "text" };
  yield { type: "text-delta", id: "text", delta: ["heard", ...results.map(({ output }) => output.value)].join(" ") };
  yield { type: "text-end", id: "text" };
  for (const toolName of turns[turn] ?? []) yield { type: "tool-call", toolName, toolCallId: toolName, input: "{}" };
  const usage = { inputTokens: { total: 1 }, outputTokens: { total: 1 } };
  yield { type: "finish", finishReason: { unified: turns[turn] ? "tool-calls" : "stop" }, usage };
}

function tool(task, name) {
  return {
    inputSchema: jsonSchema({ type: "object" }),
    needsApproval: name === "refund",
    execute() {
      console.log("effect", task.id, name);
      if (name === "track" && phase === "begin") throw new Error("offline");
      return name;
    },
  };
}

worker.task("node.support", async (task, context) => {
  const model = {
    specificationVersion: "v3",
    provider: "test",
    modelId: "scripted",
    supportedUrls: {},
    doStream: ({ prompt }) => Promise.resolve({ stream: ReadableStream.from(reply(task, prompt)) }),
  };
  const tools = Object.fromEntries(turns.flat().map((name) => [name, tool(task, name)]));
  const result = await runAgent(context, "agent", new ToolLoopAgent({ model, tools }), { prompt: "Refund it." });
  return result.text.replace("Error: ", ""); // some versions of the framework name the class
});

await worker.run();
