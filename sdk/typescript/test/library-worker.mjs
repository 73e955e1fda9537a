// node library-worker.mjs BALANCER URL POSTGRES_DIRECTORY [deployed]
// A worker whose sagas catch the errors of real libraries. It declares no class, and prints each effect.

import { inspect } from "node:util";
import { Worker } from "@reparto/sdk/node";
import { APICallError, createGateway, generateText } from "ai";
import axios, { AxiosError } from "axios";
import pg from "pg";

const [balancer, url, host, deployed] = process.argv.slice(2);
const request = { method: "POST", headers: { authorization: "SECRET" }, body: "SECRET" };

/** Each has a function that fails, and the usual test of its error. */
const libraries = {
  fetch: [
    () => fetch(`${url}/cut`, request),
    (error) => error instanceof TypeError && error.cause.code === "UND_ERR_SOCKET",
  ],
  timeout: [
    () => fetch(`${url}/hang`, { signal: AbortSignal.timeout(1) }),
    (error) => error instanceof DOMException && error.name === "TimeoutError",
  ],
  response: [
    async () => {
      throw Object.assign(new Error("refused"), { response: await fetch(`${url}?key=SECRET`, request) });
    },
    (error) => error.response.status === 402,
  ],
  axios: [
    () => axios.post(`${url}?key=SECRET`, { card: "SECRET" }, { headers: request.headers, proxy: false }),
    (error) =>
      axios.isAxiosError(error) &&
      error instanceof AxiosError &&
      error.response.status === 402 &&
      error.response.data.error.message === "no funds",
  ],
  pg: [
    async () => {
      const client = new pg.Client({ host, port: 5432, user: "test", database: "postgres" });
      await client.connect();
      await client
        .query("CREATE TEMP TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (1)")
        .finally(() => client.end());
    },
    (error) => error instanceof pg.DatabaseError && error.code === "23505" && error.constraint === "t_pkey",
  ],
  ai: [
    () =>
      generateText({
        model: createGateway({ baseURL: url, apiKey: "SECRET" })("a/b"),
        prompt: "SECRET",
        maxRetries: 0,
      }),
    (error) =>
      APICallError.isInstance(error.cause) && error.cause.statusCode === 402 && !error.cause.isRetryable,
  ],
};

const worker = new Worker({ balancer, slots: 8 }).task("saga", async ({ id }, { step, receive }) => {
  const [fail, isDeclined] = libraries[id];
  try {
    await step("charge", () => {
      console.log(`charge ${id}`);
      return fail();
    });
  } catch (error) {
    if (!isDeclined(error)) throw error;
    if (deployed) await step("log", () => `${error} ${inspect(error)} ${JSON.stringify(error)}`);
    await step("release", () => console.log(`release ${id}`));
    await receive("wait", "go");
    return "released";
  }
});
await worker.run();
