import { randomUUID } from "node:crypto";
import { fileURLToPath } from "node:url";
import { Client, Connection } from "@temporalio/client";
import { DefaultLogger, NativeConnection, Runtime, Worker } from "@temporalio/worker";

export async function connect({ addresses: [address], work }) {
  Runtime.install({ logger: new DefaultLogger("ERROR"), shutdownSignals: [] });
  const taskQueue = "runs";
  const worker = await Worker.create({
    connection: await NativeConnection.connect({ address }),
    taskQueue,
    workflowsPath: fileURLToPath(new URL("temporal-workflows.mjs", import.meta.url)),
    activities: { work },
    maxConcurrentActivityTaskExecutions: 1000,
    maxCachedWorkflows: 2000,
  });
  void worker.run();
  const { workflow } = new Client({ connection: await Connection.connect({ address }) });
  return {
    run: (kind, size) => workflow.execute(kind, { taskQueue, workflowId: randomUUID(), args: [size] }),
  };
}
