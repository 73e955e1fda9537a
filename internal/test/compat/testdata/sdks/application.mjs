// The program of sdks_test.go on the TypeScript SDK. Its arguments are ADDRESS and worker|client.

import { pathToFileURL } from "node:url";

const { createClient, Worker } = await import(pathToFileURL("dist/node.js"));

const [balancer, role] = process.argv.slice(2);

if (role === "worker") {
  const worker = new Worker({ balancer });
  worker.task("node.upper", (task) => task.text().toUpperCase());
  await worker.run();
} else {
  const client = createClient({ balancer });
  const first = await client.enqueue("node.upper", "first");
  const job = await client.wait(await client.enqueue("node.upper", "job", { key: "k", after: [first] }));
  const answer = await client.submit("node.upper", "call");
  console.log(job.text(), answer.text());
}
