// The program of halfdone_test.go on the TypeScript SDK. Its arguments are ADDRESS and PHASE.

import { deepStrictEqual } from "node:assert";
import { once } from "node:events";
import { pathToFileURL } from "node:url";

const { ChildFailed, Fail, text, Worker } = await import(pathToFileURL("dist/node.js"));

const [balancer, phase] = process.argv.slice(2);
const begins = phase === "begin";
const worker = new Worker({ balancer, slots: 8 });

const placed = { item: "größe <&> 😀", price: 0.1, at: new Date(7), tags: { sizes: [1, 2] }, gift: null };

function double(task) {
  console.log("effect", task.function);
  return text(2 * Number(task.text()));
}

worker.task("node.double", double);
if (!begins) worker.task("node.late", double);

worker.task("node.refuse", (task) => {
  console.log("effect", task.function);
  throw new Fail("NO_STOCK", "sold out");
});

function step(task, context, name, value) {
  return context.step(name, () => {
    console.log("effect", task.id, name);
    return value;
  });
}

async function saveValues(task, context) {
  const saved = [
    await step(task, context, "order", placed),
    await step(task, context, "text", "42"),
    await step(task, context, "null", null),
    await step(task, context, "nothing", undefined),
  ];
  deepStrictEqual(saved, [{ ...placed, at: placed.at.toJSON() }, "42", null, undefined]);
  for (let cursor = (await context.saved("cursor")) ?? 0; cursor < 2; cursor++) {
    console.log("effect", task.id, "cursor");
    await context.checkpoint("cursor", cursor + 1);
  }
}

async function halt(task, context, ask) {
  console.log("halts", task.id);
  switch (task.text()) {
    case "sleep":
      await context.sleep("rest", begins ? "1m" : "438000h");
      break;
    case "question":
      await ask.result();
      break;
    case "crash":
      if (begins) await once(context.signal, "abort");
      await step(task, context, "interrupted", true);
  }
}

worker.task("node.order", async (task, context) => {
  await saveValues(task, context);
  const refusal = await context.call("refused", "node.refuse", "").catch((error) => {
    if (error instanceof ChildFailed) return error.failure.reason;
    throw error;
  });
  const ask = await context.start("ask", "approve", "", { manual: true });
  const parts = await context.startAll("part", "node.double", ["1", "2"]);
  await context.waitAll(parts);
  const first = await context.waitAny("first", [ask, parts[0]]);
  const late = await context.start("late", "node.late", "3");
  await halt(task, context, ask);
  const results = await context.waitAll([...parts, late, ask]);
  await step(task, context, "last", true);
  return `${refusal} ${first.name} [${results.map((result) => result.text()).join(" ")}]`;
});

await worker.run();
