import { setTimeout } from "node:timers/promises";
import { Fail, text, Worker } from "@reparto/sdk/node";

const worker = new Worker({ balancer: process.argv[2] ?? "http://localhost:9090", logger: console });

worker.task("sum", async (task) => {
  const numbers = task.text().split(",").map(Number);
  if (numbers.some(Number.isNaN)) throw new Fail("NOT_A_NUMBER", "pass numbers such as 1,2,3");
  return text(numbers.reduce((a, b) => a + b));
});

// Sends the words one by one, as a language model sends its tokens.
worker.task("dictate", async (task, { emit, progress, signal }) => {
  const words = task.text().split(/(?<= )/);
  for (const [i, word] of words.entries()) {
    await setTimeout(300, undefined, { signal });
    await emit(word);
    progress((100 * (i + 1)) / words.length);
  }
  return `${words.length} words`;
});

await worker.run({ signals: true }); // Ctrl-C lets running tasks finish
