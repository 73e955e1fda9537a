import { expect, test } from "vitest";
import { scripted } from "./scripted.js";

test.each([0, 1])("a worker with a prefetch of %i says whether it has any", async (prefetch) => {
  const { worker, assign, frames } = await scripted({ slots: 2, prefetch });
  worker.task("f", () => "done");
  assign("f");
  await expect
    .poll(() => frames[0]?.register)
    .toMatchObject({ slots: 2 + prefetch, noPrefetch: prefetch === 0 });
});
