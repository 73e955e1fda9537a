import { expect, test } from "vitest";
import { node } from "./setup.js";

test("a worker's assignments are no hash tables, also after a collection", async () => {
  const program = `
    import { fromBinary } from "@bufbuild/protobuf";
    import { WorkResponseSchema } from "./dist/gen/reparto/v1/worker_pb.js";
    import { directDialer } from "./dist/worker/stream.js";
    directDialer({});
    gc();
    const [task] = fromBinary(WorkResponseSchema, new Uint8Array([0x12, 2, 0x10, 1])).assignTasks;
    process.stdout.write(String(%HasFastProperties(task)));`;
  const { ended, output } = node(
    "--allow-natives-syntax",
    "--expose-gc",
    "--input-type=module",
    "-e",
    program,
  );
  await ended;
  expect(output()).toBe("true");
});
