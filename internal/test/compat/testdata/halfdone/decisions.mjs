// A program of stories_test.go on the TypeScript SDK. Its arguments are ADDRESS and PHASE.

import { pathToFileURL } from "node:url";

const { Worker } = await import(pathToFileURL("dist/node.js"));

const [balancer, phase] = process.argv.slice(2);
const begins = phase === "begin";
const worker = new Worker({ balancer, slots: 16 });

/** A decision fails in the phase "begin". */
function step(task, context, name, decision = false) {
  const action = () => {
    console.log("effect", task.id, name);
    if (begins && decision) throw new RangeError("the card is blocked");
  };
  return context.step(name, action, { decision });
}

// It ends with the error of a decision, which would repeat any other step.
worker.task("node.fallback", async (task, context) => {
  try {
    await step(task, context, "card", true);
    return "by card";
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    await step(task, context, "bank");
    console.log("halts", task.id);
    if (begins) throw error;
    await step(task, context, "last");
    return "by bank";
  }
});

// It adds a message to its payload in each of three lives, and halts in the second.
worker.task("node.rounds", async (task, context) => {
  const message = await context.receive("next", ["message", "other"]);
  await step(task, context, "reply");
  const heard = `${task.text()} ${message.text()}`;
  const life = heard.split(" ").length - 1;
  if (life === 2) await context.receive("halt", "continue");
  return life < 3 ? context.beginAgain(heard) : heard;
});

await worker.run();
