// Runs the TypeScript code of the guides for TestGuides.

import { AsyncResource } from "node:async_hooks";
import { createClient, defineFunction, TaskFailed, Worker, type Client } from "@reparto/sdk/node";

interface Page {
  client: Client;
  worker: Worker;
  functions: Record<string, (...args: unknown[]) => unknown>;
}

interface Request {
  name: string;
  address: string;
  args?: unknown[];
}

const balancer = process.env.GUIDES_CONTROL;
const control = createClient({ balancer });

/** Returns a stand-in for a function of the reader, which the test answers. */
export function own<Result>(name: string): (...args: unknown[]) => Promise<Result> {
  return async (...given) => {
    const signal = given.find((arg) => arg instanceof AbortSignal);
    const args = given
      .filter((arg) => arg !== signal)
      .map((arg) => (arg instanceof Error ? arg.message : arg));
    try {
      const result = await control.submit("own", JSON.stringify({ name, args }), { signal });
      return (result.json() ?? undefined) as Result;
    } catch (error) {
      throw error instanceof TaskFailed ? new Error(error.message) : error;
    }
  };
}

function withDate(arg: unknown): unknown {
  return typeof arg === "string" && /^\d{4}-\d\d-\d\dT/.test(arg) ? new Date(arg) : arg;
}

function serve(): Promise<void> {
  let page: Page;
  const methods: Record<string, (request: Request) => unknown> = {
    async open({ name, address }) {
      process.env.REPARTO_BALANCER = address;
      page = (await import(`./${name}/page.js`)) as Page;
    },
    work: () => void page.worker.run(),
    call: ({ name, args = [] }) => page.functions[name](...args.map(withDate)),
    async close() {
      await page.worker.stop();
      page.client.close();
    },
  };
  const worker = new Worker({ balancer });
  for (const [name, method] of Object.entries(methods)) {
    const outsideHandler = AsyncResource.bind(method);
    worker.task(
      defineFunction<Request, unknown>(name),
      async (task) => (await outsideHandler(task.json())) ?? null,
    );
  }
  return worker.run();
}

// Pages import this module, so it must not await the worker.
if (process.argv[1].endsWith("runner.js")) void serve();
