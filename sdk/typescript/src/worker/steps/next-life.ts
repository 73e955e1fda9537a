// The worker's side of BEGINNING AGAIN in worker.proto.

import { create } from "@bufbuild/protobuf";
import { payloadOf } from "../../client/convert.js";
import { Content, EMPTY } from "../../content.js";
import { BeginAgainSchema } from "../../gen/reparto/v1/worker_pb.js";
import { markOf } from "../../json-string.js";
import { converting } from "./errors.js";
import type { RunHost, SaveRequest } from "./host.js";

/** What a handler has passed to `beginAgain`. */
export class NextLife {
  readonly #payload: Uint8Array | Blob;

  /** Throws if the input can't be encoded. */
  constructor(
    private readonly host: RunHost,
    input: unknown,
    private readonly undelivered: string[],
  ) {
    const fn = host.typed ?? host.assigned.function;
    const isEmpty = input === undefined && !host.typed;
    this.#payload = isEmpty ? EMPTY : converting("beginAgain", () => payloadOf(fn, input));
  }

  /** Rejects if the function's schema refuses the payload: the next life could never begin. */
  async request(): Promise<SaveRequest> {
    const data = this.#payload;
    const payload = data instanceof Blob ? new Uint8Array(await data.arrayBuffer()) : data;
    const parse = this.host.typed?.input;
    if (parse) (await Content.validate(new Content(payload, parse))).json();
    const payloadMark = markOf(this.host.typed, payload);
    return { beginAgain: create(BeginAgainSchema, { payload, payloadMark, undelivered: this.undelivered }) };
  }
}
