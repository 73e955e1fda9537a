import { create } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { AckSchema } from "../src/gen/reparto/v1/worker_pb.js";
import { Redial } from "../src/worker/redial.js";
import type { Ending } from "../src/worker/session.js";

test.each([true, false])("after short sessions, the wait fits the window if tasks run: %s", (runsTasks) => {
  const redial = new Redial();
  const ending = { ack: create(AckSchema, { reconnectWindowMs: 1000n }), drained: false, lastedMs: 500 };
  const waits = Array.from({ length: 8 }, (_, i) => redial.next(ending as Ending, 1000 * i, runsTasks));
  expect(waits[7]! <= 200).toBe(runsTasks);
});
