// Serves the page, and runs a balancer and a worker: node main.mjs [PORT]

import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Worker } from "@reparto/sdk/node";
import { startBalancer } from "@reparto/sdk/testing";
import { build } from "esbuild";
import { chat } from "./chat.mjs";
import { tokenOf, workerToken, writeAuthFile } from "./login.mjs";

const here = fileURLToPath(new URL(".", import.meta.url));
const { outputFiles } = await build({
  entryPoints: [join(here, "page.jsx")],
  jsx: "automatic",
  bundle: true,
  format: "esm",
  write: false,
});
const routes = new Map([
  ["/", ["text/html", () => readFileSync(join(here, "index.html"))]],
  ["/style.css", ["text/css", () => readFileSync(join(here, "style.css"))]],
  ["/page.js", ["text/javascript", () => outputFiles[0].contents]],
  ["/login", ["text/plain", (query) => tokenOf(query.get("user"))]],
]);
const server = createServer((request, response) => {
  const [path, query] = request.url.split("?");
  const [type, body] = routes.get(path) ?? [];
  if (body) response.writeHead(200, { "Content-Type": type }).end(body(new URLSearchParams(query)));
  else response.writeHead(404).end();
});
await once(server.listen(Number(process.argv[2] ?? 5700), "127.0.0.1"), "listening");
const origin = `http://127.0.0.1:${server.address().port}`;

const directory = mkdtempSync(join(tmpdir(), "support-"));
const balancer = await startBalancer({
  args: [`--http-origin=${origin}`, `--auth=${writeAuthFile(directory)}`],
});

const worker = new Worker({ balancer: balancer.grpc, token: workerToken }).task("chat", chat);
console.log(`open ${origin}/?port=${new URL(balancer.http).port}&user=alice`);
await worker.run({ signals: true });
await balancer.stop();
server.close().closeAllConnections();
rmSync(directory, { recursive: true });
