// How a call that streams converts between its messages and bytes.

import type { DescMessage, MessageInitShape, MessageShape } from "@bufbuild/protobuf";
import { decode } from "../codec/codec.js";
import { ReadOutputResponseSchema } from "../gen/reparto/v1/task_pb.js";
import { frameOf, prefixed } from "./frames.js";
import { plainOutput } from "./plain-output.js";

/** Far above any response with output. Other responses hold payloads, whose limit is the operator's choice. */
const MAX_OUTPUT_BYTES = 64 << 20;

export interface Format<Request, Response> {
  /** Returns a request with its prefix. */
  write(request: Request): Buffer;
  /** Returns the response between two offsets. It must not keep `buffer`, which other streams share. */
  read(buffer: Buffer, start: number, end: number): Response;
  maxResponseBytes: number;
}

/** Leaves the messages encoded. Each response has a buffer of its own. */
export const ENCODED: Format<Uint8Array, Uint8Array<ArrayBuffer>> = {
  write: prefixed,
  read: (buffer, start, end) => new Uint8Array(buffer.subarray(start, end)),
  maxResponseBytes: Infinity,
};

export function formatOf<In extends DescMessage, Out extends DescMessage>({
  input,
  output,
}: {
  input: In;
  output: Out;
}): Format<MessageInitShape<In>, MessageShape<Out>> {
  const isOutput = (output as DescMessage) === ReadOutputResponseSchema;
  return {
    write: (request) => frameOf(input, request),
    read(buffer, start, end) {
      const plain = isOutput && plainOutput(buffer, start, end);
      if (plain) return plain as unknown as MessageShape<Out>;
      return decode(output, ENCODED.read(buffer, start, end));
    },
    maxResponseBytes: isOutput ? MAX_OUTPUT_BYTES : Infinity,
  };
}
