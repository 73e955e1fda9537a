// A support chat as one run, which holds no slot between two messages: node chat.mjs [BALANCER]

import { createClient, WaitTimeout, Worker } from "@reparto/sdk/node";

const balancer = process.argv[2] ?? "http://localhost:9090";
const worker = new Worker({ balancer });

worker.task("chat", async (task, { receive, step, emit, beginAgain }) => {
  for (let turn = 0; turn < 100; turn++) {
    let text;
    try {
      text = (await receive(`message/${turn}`, "message", { timeout: "2s" })).text(); // a real chat waits for an hour
    } catch (error) {
      if (error instanceof WaitTimeout) return "the chat has ended";
      throw error;
    }
    await step(`reply/${turn}`, () => emit(`You have asked: ${text}`), { attempts: 5, timeout: "60s" });
  }
  return beginAgain(task.text());
});
worker.task("tickets.close", (task) => `closed the ticket of ${task.text()}`);

const client = createClient({ balancer });
const id = await client.enqueue("chat", "ada");
// Unlike a clean-up, a dependent also covers the moment at which the chat begins again.
const closing = await client.enqueue("tickets.close", "ada", {
  after: { ids: [id], always: true },
  timeToLive: "365d",
});
await client.send(id, "message", "Where is my parcel?"); // the run need not wait for it yet
await client.send(id, "message", "Can I change the address?");

const running = worker.run();
for await (const item of client.output(id, { kinds: ["data"] })) console.log(`${item.step}: ${item.text()}`);
console.log((await client.wait(id)).text());
console.log((await client.wait(closing)).text());
await worker.stop();
await running;
