import { createClient, TaskFailed } from "@reparto/sdk/node";

const client = createClient({ balancer: process.argv[2] ?? "http://localhost:9090" });

// Like a function call.
const result = await client.submit("sum", "1,2,3", { timeout: "1m" });
console.log("submit:", result.text());

// A stored task outlives this program and the balancer.
const id = await client.enqueue("sum", "4,5", { delay: "100ms" });
console.log("wait:", (await client.wait(id)).text());

try {
  await client.submit("sum", "one,two");
} catch (error) {
  if (!(error instanceof TaskFailed)) throw error;
  console.log("failed:", error.reason);
}
