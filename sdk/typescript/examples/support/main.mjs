// Serves the page, and runs a balancer and a worker: node main.mjs [PORT]

import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Worker } from "@reparto/sdk/node";
import { startBalancer } from "@reparto/sdk/testing";
import { context } from "esbuild";
import { chat, closeTicket } from "./chat.mjs";

const servedir = fileURLToPath(new URL(".", import.meta.url));
const bundler = await context({
  entryPoints: [join(servedir, "page.jsx")],
  outdir: servedir,
  jsx: "automatic",
  bundle: true,
  format: "esm",
  write: false,
});
const { port } = await bundler.serve({ host: "127.0.0.1", port: Number(process.argv[2] ?? 5700), servedir });
const origin = `http://127.0.0.1:${port}`;
const balancer = await startBalancer({ args: [`--http-origin=${origin}`] });

const worker = new Worker({ balancer: balancer.grpc, keepFailures: true })
  .task("chat", chat)
  .task("tickets.close", closeTicket);
console.log(`open ${origin}/?port=${new URL(balancer.http).port}`);
await worker.run({ signals: true });
await Promise.all([balancer.stop(), bundler.dispose()]);
