// node counting-worker.mjs
// Prints how many promises a plain step makes. Then it makes the calls whose promises the SDK watches.

import { createHook } from "node:async_hooks";
import { FakeClient } from "@reparto/sdk/testing";

const STEPS = 200;

await new FakeClient()
  .task("main", async (_, { step, receive }) => {
    let promises = 0;
    const hook = createHook({ init: (_, type) => type === "PROMISE" && promises++ }).enable();
    for (let i = 0; i < STEPS; i++)
      await step(`step/${i}`, () => new Promise((resolve) => setImmediate(resolve)));
    hook.disable();
    console.log(`promises: ${Math.round(promises / STEPS)}`);
    await step("outer", () => Promise.race([receive("signal", "go"), step("inner", () => {})]));
  })
  .run("main", "");
