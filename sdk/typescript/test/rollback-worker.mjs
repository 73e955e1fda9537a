// A worker with processes, for rollback.test.ts. Version 2 has another misfit for each task's ID.

import { defineFunction, defineJob, json, Worker } from "@reparto/sdk/node";
import { z } from "zod";

const { balancer, version } = JSON.parse(process.argv[2]);
const worker = new Worker({ balancer, slots: 1, processes: { module: import.meta.url } });
class Declined extends Error {}
class Refused extends Error {}
const Regional = z.object({ region: z.string() });
const parse = (value) => (version === 2 && value.id === "payload" ? Regional.parse(value) : value);

worker.task("account", () => json({ card: "secret" }));
worker.task(defineJob("order", { input: parse }), async (task, { step, call, sleep, receive }) => {
  task.json();
  const changes = (part) => version === 2 && task.id === part;
  const does = (effect) => () => console.log("effect", task.id, effect);
  const decline = () => {
    does("card")();
    throw new Declined("secret");
  };
  await step("card", decline).catch((error) => {
    if (!(error instanceof (changes("error") ? Refused : Declined))) throw error;
    return step("invoice", does("invoice"));
  });
  if (changes("name")) await sleep("child", "1h");
  const account = defineFunction("account", changes("result") ? { output: Regional } : {});
  (await call("child", account, null)).json();
  await receive("confirmed", "go");
  await step("ship", does("ship"));
});

await worker.run({ signals: true });
