import { once } from "node:events";
import * as http from "node:http";
import * as http2 from "node:http2";
import type { AddressInfo, Socket } from "node:net";
import { connectNodeAdapter } from "@connectrpc/connect-node";
import { expect, onTestFinished, test } from "vitest";
import { TaskService } from "../src/gen/reparto/v1/task_pb.js";
import { RELEASE } from "../src/release.js";
import { client } from "./setup.js";

const balancer = connectNodeAdapter({
  routes: (router) =>
    router.service(TaskService, {
      enqueue: () => ({ results: [{}] }),
      async *submitStream(frames) {
        yield { limits: { maxInFlight: 10, features: [RELEASE] } };
        for await (const { tasks } of frames) yield { outcomes: tasks.map(({ number }) => ({ number })) };
      },
      submit: () => ({}),
    }),
});

test.each([
  ["grpc", "enqueue"],
  ["grpc", "submit"],
  ["http", "enqueue"],
  ["http", "submit"],
] as const)("a proxy's 404 is final only for a call that has never worked (%s, %s)", async (port, call) => {
  const routes = [false, true, false, false, true];
  const proxy: typeof balancer = (request, response) => {
    if (request.url?.includes("TaskService") && routes.shift()) return balancer(request, response);
    response.writeHead(404, { "content-type": "text/plain" });
    response.end();
  };
  const sockets: Socket[] = [];
  const server = port === "grpc" ? http2.createServer(proxy) : http.createServer(proxy);
  server.on("connection", (socket: Socket) => sockets.push(socket));
  const cut = () => sockets.splice(0).forEach((socket) => socket.destroy());
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => (server.close(), cut()));
  const c = client(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, port);
  const send = () => (call === "submit" ? c.submit("f", "", { idempotent: true }) : c.enqueue("f", ""));

  await expect(send()).rejects.toThrow("HTTP 404: check that");
  await send();
  cut();
  await send();
  expect(routes).toEqual([]);
});
