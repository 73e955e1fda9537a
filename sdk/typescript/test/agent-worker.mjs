// node agent-worker.mjs BALANCER PACKAGE
// A worker whose agent prints each point that it passes. It stops at a point until stdin has that line.

import { EventEmitter, once } from "node:events";
import { createInterface } from "node:readline";
import { runAgent } from "@reparto/sdk/ai";
import { Worker } from "@reparto/sdk/node";
import { calls, heard, says, scriptedModel } from "./scripted-model.mjs";

const { ToolLoopAgent, jsonSchema } = await import(process.argv[3]);
// The pauses between short sessions double up to 10 s, times 0.5 + Math.random(). This makes them 20 times shorter.
Math.random = () => -0.45;

const lines = new EventEmitter();
createInterface(process.stdin).on("line", (line) => lines.emit(line));

async function pass(point) {
  console.log(`at ${point}.`);
  await once(lines, point);
}

const model = scriptedModel(async function* (turn, { prompt }) {
  await pass(`request ${turn}`);
  const [start, first, ...rest] = turn < 2 ? says("Turn ", `${turn}. `) : says("Heard: ", heard(prompt));
  yield* [start, first];
  await pass(`reply ${turn}`);
  yield* rest;
  if (turn === 0) yield* [calls("find"), calls("broken"), calls("count")];
  if (turn === 1) yield calls("refund");
});

const toolOf = (name, action, needsApproval) => ({
  inputSchema: jsonSchema({}),
  needsApproval,
  execute: () => pass(name).then(action),
});
const tools = {
  find: toolOf("find", () => "found"),
  broken: toolOf("broken", () => Promise.reject(new Error("out of order"))),
  count: toolOf("count", () => ({ parcels: 2 })),
  refund: toolOf("refund", () => "refunded", true),
};
const agent = new ToolLoopAgent({ model, tools });

const worker = new Worker({ balancer: process.argv[2] });
worker.task("main", async (_, context) => {
  const { text } = await runAgent(context, "a", agent, { prompt: "Hello" });
  await pass("end");
  return text;
});
await worker.run();
