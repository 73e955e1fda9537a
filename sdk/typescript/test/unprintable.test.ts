import { expect, test } from "vitest";
import { balancer, client, node } from "./setup.js";

test.each(["", "processes"])("an attempt gets its answer whatever its error does: %j", async (mode) => {
  const { grpc } = await balancer();
  const c = client(grpc);
  node("test/unprintable-worker.mjs", grpc, mode);
  for (const error of ["revoked", "cause", "getters", "symbols"]) {
    // An error outside of the handler costs a process.
    for (const place of ["handler", "step", "replay", "later", ...(mode ? [] : ["microtask"])]) {
      const reason = place === "microtask" ? "PANIC" : "HANDLER_ERROR";
      await expect(c.run("main", `${error} ${place}`), `${error} ${place}`).rejects.toMatchObject({ reason });
    }
  }
});
