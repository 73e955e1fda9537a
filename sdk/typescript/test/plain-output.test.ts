// The parser of plain responses must agree with the general one, or leave the message to it.

import { create, fromBinary, toBinary, type MessageInitShape } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { Decoder } from "../src/client/output-item.js";
import { ReadOutputResponseSchema as Schema } from "../src/gen/reparto/v1/task_pb.js";
import { plainOutput } from "../src/grpc/plain-output.js";

type Response = MessageInitShape<typeof Schema>;

const encode = (response: Response) => toBinary(Schema, create(Schema, { position: "1:2", ...response }));

function item(number: bigint, size: number) {
  const value = Uint8Array.from({ length: size }, (_, i) => i * 7);
  return { attempt: 1, number, content: { case: "data" as const, value } };
}

/** Parses a message between bytes that look like its fields, and overwrites them all afterwards. */
function parse(bytes: Uint8Array) {
  const buffer = Buffer.concat([Buffer.from([0x0a, 1]), bytes, Buffer.from([0x12, 1, 0x31, 0x0a, 0])]);
  const response = plainOutput(buffer, 2, 2 + bytes.length);
  buffer.fill(0xff);
  return response;
}

test.each<[string, Response]>([
  ["no item", {}],
  ["empty data", { items: [item(1n, 0)] }],
  ["several items", { items: [item(127n, 127), item(128n, 128), item(2n ** 28n - 1n, 16 << 10)] }],
])("a response with %s is plain", (_, response) => {
  const bytes = encode(response);
  expect(parse(bytes)).toEqual(fromBinary(Schema, bytes));
});

test.each<[string, Response]>([
  ["a large number", { items: [item(2n ** 28n, 1)] }],
  ["a step", { items: [{ ...item(1n, 1), step: "s" }] }],
  ["a beginning", { items: [{ ...item(1n, 1), begins: true }] }],
  ["a log line", { items: [item(1n, 1), { attempt: 1, number: 2n, content: { case: "log", value: "x" } }] }],
  ["a restart", { restarted: true }],
  ["a restarted step", { restartedStep: "s" }],
  ["skipped items", { skipped: 1n }],
  ["an outcome", { task: {} }],
  ["no position", { position: "" }],
  ["a position that is not ASCII", { position: "é" }],
])("a response with %s is left to the general parser", (_, response) => {
  expect(parse(encode(response))).toBeUndefined();
});

test("Decoder agrees with TextDecoder, wherever valid or broken text is cut", () => {
  const bytes = Buffer.concat([Buffer.from("a\ufeffé😀b"), Buffer.from([0xe2, 0x82, 0x63, 0x80, 0x64])]);
  for (let i = 0; i <= bytes.length; i++)
    for (let j = i; j <= bytes.length; j++) {
      const parts = [bytes.subarray(0, i), Buffer.alloc(0), bytes.subarray(i, j), bytes.subarray(j)];
      const [ours, general] = [new Decoder(), new TextDecoder("utf-8", { ignoreBOM: true })];
      expect(parts.map((part) => ours.decode(part))).toEqual(
        parts.map((part) => general.decode(part, { stream: true })),
      );
    }
});

test("no changed byte and no cut makes the parsers differ", () => {
  const whole = encode({ items: [item(1n, 2), item(300n, 3)] });
  let plain = 0;
  for (let at = 0; at < whole.length; at++) {
    expect(parse(whole.subarray(0, at))).toBeUndefined();
    for (let byte = 0; byte < 256; byte++) {
      const bytes = whole.slice().fill(byte, at, at + 1);
      const response = parse(bytes);
      if (!response) continue;
      plain++;
      expect(response).toEqual(fromBinary(Schema, bytes));
    }
  }
  expect(plain).toBeGreaterThan(1000);
});
