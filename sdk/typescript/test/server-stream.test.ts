// The SDK has a reader of its own for gRPC's frames. These tests send it bytes that they have cut by hand.

import { once } from "node:events";
import { constants, createServer, type IncomingHttpHeaders, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo } from "node:net";
import { create, toBinary } from "@bufbuild/protobuf";
import { expect, onTestFinished, test } from "vitest";
import { ReadOutputResponseSchema } from "../src/gen/reparto/v1/task_pb.js";
import { AdminService } from "../src/gen/server_info_pb.js";
import { frameOf } from "../src/grpc/frames.js";
import { RELEASE } from "../src/release.js";
import { all, client } from "./setup.js";

const GRPC = { ":status": 200, "content-type": "application/grpc" };

/** Calls `answer` for each call but GetServerInfo, with their number so far. */
async function serve(
  answer: (stream: ServerHttp2Stream, n: number, headers: IncomingHttpHeaders) => unknown,
) {
  let calls = 0;
  const server = createServer().on("stream", (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => {
    stream.on("error", () => {}).resume();
    if (!headers[":path"]!.endsWith("/GetServerInfo")) answer(stream, ++calls, headers);
    else begin(stream).end(frameOf(AdminService.method.getServerInfo.output, { features: [RELEASE] }));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

function frame(number: number, log = `${number}`): Buffer {
  const items = [{ attempt: 1, number: BigInt(number), content: { case: "log" as const, value: log } }];
  const response = create(ReadOutputResponseSchema, { items, position: `1:${number}` });
  const body = toBinary(ReadOutputResponseSchema, response);
  const bytes = Buffer.concat([Buffer.alloc(5), body]);
  bytes.writeUInt32BE(body.length, 1);
  return bytes;
}

function begin(stream: ServerHttp2Stream): ServerHttp2Stream {
  stream.respond(GRPC, { waitForTrailers: true });
  return stream.once("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
}

async function texts(url: string, options = {}): Promise<string[]> {
  const items = await all(client(url, "grpc", options).output("a", { follow: false }));
  return items.map((item) => item.text());
}

test.each([1, 4, 7, 1 << 20])("messages arrive whole from pieces of %d bytes", async (size) => {
  const long = "é".repeat(size > 7 ? 1 << 20 : 20);
  const bytes = Buffer.concat([Buffer.alloc(5), frame(1), frame(2, long), frame(3)]);
  const url = await serve(async (stream) => {
    begin(stream);
    for (let i = 0; i < bytes.length; i += size)
      await new Promise((resolve) => stream.write(bytes.subarray(i, i + size), resolve));
    stream.end();
  });
  expect(await texts(url)).toEqual(["1", long, "3"]);
});

test.each<[string, (stream: ServerHttp2Stream) => unknown]>([
  ["half a message", (stream) => begin(stream).end(frame(9).subarray(0, 8))],
  ["no status", (stream) => (stream.respond(GRPC), stream.end(Buffer.alloc(5)))],
  ["a length of 4 GiB", (stream) => begin(stream).write(Buffer.from([0, 255, 255, 255, 255]))],
  ["a reset", (stream) => stream.close(constants.NGHTTP2_REFUSED_STREAM)],
  ["a close without headers", (stream) => stream.close()],
  ["a proxy's 503", (stream) => (stream.respond({ ":status": 503 }), stream.end("<html>"))],
])("after %s the reader calls again, with a new token", async (_, spoil) => {
  const url = await serve((stream, n, { authorization }) =>
    n === 1 ? spoil(stream) : begin(stream).end(frame(1, authorization)),
  );
  let tokens = 0;
  const read = await texts(url, { token: () => `t${++tokens}` });
  expect(read).toEqual(["Bearer t4"]); // each of the two calls follows a GetServerInfo
});

test("leaving the loop cancels the call, also with unread responses", async () => {
  let call: ServerHttp2Stream | undefined;
  const url = await serve((stream) => {
    call = begin(stream);
    for (let n = 1; n <= 300; n++) stream.write(frame(n, "x".repeat(16 << 10)));
  });
  for await (const item of client(url).output("a")) if (item.position === "1:2") break;
  await expect.poll(() => call?.rstCode).toBe(constants.NGHTTP2_CANCEL);
});
