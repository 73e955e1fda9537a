// A call whose answer comes piece by piece. Usage: node stream.mjs [ADDRESS]

import { createClient, defineFunction, Worker } from "@reparto/sdk/node";

const balancer = process.argv[2] ?? "http://localhost:9090";
const shout = defineFunction("shout");

const worker = new Worker({ balancer }).task(shout, async (task, { emit }) => {
  for (const sentence of task.json()) await emit(sentence.toUpperCase());
  return task.json().length;
});
const working = worker.run();

const answer = createClient({ balancer }).stream(shout, ["Hello.", "Goodbye."]);
// The loop throws if the task fails, and `break` cancels it.
for await (const piece of answer) console.log(piece.text());
console.log("sentences:", (await answer.result()).json());

await worker.stop();
await working;
