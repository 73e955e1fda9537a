// The program of stories_test.go on the TypeScript SDK. Its arguments are ADDRESS and PHASE.

import { once } from "node:events";
import { pathToFileURL } from "node:url";

const { Fail, WaitTimeout, Worker } = await import(pathToFileURL("dist/node.js"));

class Declined extends Error {
  constructor(code) {
    super("the card is declined");
    this.code = code;
  }
}

const [balancer, phase] = process.argv.slice(2);
const begins = phase === "begin";
const worker = new Worker({ balancer, slots: 16, errors: [Declined] });

/** Returns the function of a step, which has the given failure only in the phase "begin". */
function effect(task, name, failure) {
  return () => {
    console.log("effect", task.id, name);
    if (begins && failure) throw failure;
    return name;
  };
}

const step = (task, context, name, failure) => context.step(name, effect(task, name, failure));

/** Stops the run where its payload says, and then takes the step "last". */
async function halt(task, context) {
  console.log("halts", task.id);
  switch (task.text()) {
    case "crash":
      if (begins) await once(context.signal, "abort");
      break;
    case "bug":
      if (begins) throw new Error("a bug");
      break;
    default:
      await context.receive("halt", "continue");
  }
  await step(task, context, "last");
}

worker.task("node.saga", async (task, context) => {
  await step(task, context, "reserve");
  try {
    await context.step("charge", effect(task, "charge", new Declined(402)), { attempts: 2, backoff: "1ms" });
    return "paid";
  } catch (error) {
    if (!(error instanceof Declined)) throw error;
    await step(task, context, "release");
    await halt(task, context);
    return `${error.code} ${error.message}`;
  }
});

worker.task("node.payouts", async (task, context) => {
  const ways = [];
  for (const person of ["ann", "bob"]) {
    const cause = Object.assign(new Error("the card is blocked"), { code: "BLOCKED" });
    try {
      ways.push(await step(task, context, `card/${person}`, new TypeError("pay", { cause })));
    } catch (error) {
      if (error.cause?.code !== "BLOCKED") throw error;
      ways.push(await step(task, context, `bank/${person}`));
    }
  }
  await halt(task, context);
  return ["by", ...ways].join(" ");
});

worker.task("node.race", async (task, context) => {
  let decide;
  const decided = new Promise((resolve) => {
    decide = resolve;
  });
  const offers = [context.step("slow", () => decided.then(effect(task, "slow"))), step(task, context, "fast")];
  const winner = await Promise.race(offers);
  await step(task, context, `accept/${winner}`);
  decide();
  const loser = (await Promise.all(offers)).find((offer) => offer !== winner);
  await halt(task, context);
  return `${winner} before ${loser}`;
});

worker.task("node.chat", async (task, context) => {
  const first = await context.receive("first", "message");
  try {
    await context.receive("early", "rating", { timeout: "1ms" });
    return "rated in time";
  } catch (error) {
    if (!(error instanceof WaitTimeout)) throw error;
    await step(task, context, "remind");
  }
  await halt(task, context);
  const second = await context.receive("second", "message");
  const unread = await context.closeInbox("close");
  return [first, second, ...unread].map((signal) => signal.text()).join(" ");
});

worker.task("node.booking", async (task, context) => {
  for (const part of ["flight", "hotel"]) {
    await context.onAbort(`undo/${part}`, "node.undo", `${task.id} undo/${part}`);
    await step(task, context, part);
  }
  await halt(task, context);
  if (task.text() === "refusal") throw new Fail("NO_VISA", "the visa is refused");
  return "booked";
});

worker.task("node.undo", (task) => console.log("effect", task.text()));

await worker.run();
