import { once } from "node:events";
import { connect, createServer, type ServerHttp2Session, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { balancer, client, echo, gate, worker } from "./setup.js";

test("after a proxy's GOAWAY, new tasks use a new connection and old ones finish", async () => {
  const b = await balancer();
  const g = gate();
  worker(b.grpc, { echo, gate: g.handler });
  const sessions: ServerHttp2Session[] = [];
  const upstream = connect(b.grpc).on("error", () => {});
  const proxy = createServer().on("session", (session) => sessions.push(session));
  proxy.on("stream", (near: ServerHttp2Stream, headers) => {
    const far = upstream.request(headers).on("response", (response) => near.respond(response));
    for (const stream of [near, far]) stream.on("error", () => {});
    near.pipe(far).pipe(near);
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => (proxy.close(), upstream.destroy()));
  const c = client(`127.0.0.1:${(proxy.address() as AddressInfo).port}`);

  const old = c.submit("gate", "");
  await g.entered();
  sessions[0]!.goaway();
  await expect.poll(() => c.submit("echo", "").then(() => sessions.length)).toBe(2);
  g.release();
  expect((await old).text()).toBe("released");
  await expect.poll(() => sessions[0]!.destroyed).toBe(true);
});
