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

test("the waits fit the claim window if tasks run", () => {
  const redial = new Redial();
  const failure = { drained: false, lastedMs: 0 } as Ending;
  redial.next({ ...failure, ack: create(AckSchema, { claimWindowMs: 20_000n }) }, 0, true);
  expect(Math.max(...Array.from({ length: 10 }, (_, i) => redial.next(failure, 1000 * i, true)))).toBe(2000);
});
