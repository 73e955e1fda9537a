// node unprintable-worker.mjs BALANCER [processes]
// Its handler throws an error that resists being read. The payload names the error, and where it is thrown.

import { Fail, Worker } from "@reparto/sdk/node";
import { openTelemetry } from "@reparto/sdk/otel";

function revoked() {
  const { proxy, revoke } = Proxy.revocable(new Error(), {});
  revoke();
  return proxy;
}

function withFields(error, descriptor) {
  for (const key of ["stack", "name", "message", "cause", "reason", "constructor", "toString"])
    Object.defineProperty(error, key, descriptor);
  return error;
}

function fail(error) {
  throw error;
}

const errors = {
  revoked,
  cause: () => new AggregateError([revoked()], "outer", { cause: revoked() }),
  getters: () => withFields(new Fail("NO"), { get: () => fail(revoked()) }),
  symbols: () => withFields(new Error(), { value: Symbol() }),
};

const places = {
  handler: (raise) => raise(),
  step: (raise, { step }) => step("outer", () => step("inner", raise, { attempts: 2, backoff: 0 })),
  replay: (raise, { step, sleep }) => step("a", raise).finally(() => sleep("nap", 50)),
  later: (raise, { step }) =>
    step("a", () => fail("no"))
      .catch(() => step("b", () => {}))
      .then(raise),
  microtask: (raise) =>
    new Promise((resolve) => {
      queueMicrotask(raise);
      setImmediate(resolve);
    }),
};

const [balancer, processes] = process.argv.slice(2);
const options = { balancer, slots: 1, tracing: openTelemetry(), onError: (error) => `${error}` };
await new Worker({ ...options, ...(processes && { processes: { module: import.meta.url } }) })
  .use((_task, _context, next) => next())
  .task(
    "main",
    (task, context) => {
      const [error, place] = task.text().split(" ");
      return places[place](() => fail(errors[error]()), context);
    },
    { retryOn: [RangeError, (error) => error.name === "Busy"] },
  )
  .run();
