// Tests an unreadable saved value inside several steps, each of which catches every error. No step may save its
// fallback, or the run would continue with that fallback after a rollback.

import { describe, expect, test } from "vitest";
import { z } from "zod";
import { simulate } from "./simulated-run.js";
import { pause } from "./virtual-time.js";

describe.each([2, 3, 5])("an unreadable value inside %i steps", (depth) => {
  test.each([[["paid"]], [["checkpoint"]], [["paid", "checkpoint", "checkpoint"]], [["paid", "new step"]]])(
    "leaves no fallback in branches that read %j",
    async (sources) => {
      let schema: z.ZodType = z.number();
      const run = simulate(async ({ step, checkpoint, saved, sleep }, { attempt }) => {
        if (attempt === 1) {
          await step("paid", () => "real");
          await checkpoint("cursor", "real");
        }
        await sleep("wait", "1h");
        const branches = sources.map((source, branch) => {
          const nest = async (level: number): Promise<unknown> => {
            if (level < depth)
              return await step(`${branch}/${level}`, () => nest(level + 1).catch(() => "fallback"));
            await pause(100 * (branch + 1)); // all steps begin first, and then the branches read in order
            return await (source === "checkpoint"
              ? saved("cursor", schema)
              : step(source, () => "real", schema));
          };
          return nest(0);
        });
        return (await Promise.all(branches)).join();
      });
      expect(await run.run()).toBe("failed: STEP_VALUE_INVALID");
      schema = z.string();
      expect(await run.run()).toBe(sources.map(() => "real").join());
    },
  );
});
