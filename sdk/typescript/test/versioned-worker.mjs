// A worker in version 1 or 2 of an application, for second-version.test.ts. It prints each side effect.

import { defineJob, Worker } from "@reparto/sdk/node";
import { z } from "zod";

const { balancer, processes, version, cutoff } = JSON.parse(process.argv[2]);
const worker = new Worker({
  balancer,
  slots: 1,
  processes: processes ? { module: import.meta.url } : undefined,
});
const isNew = version === 2;
const effect = (task, name) => console.log("effect", task.id, name);

// Version 2 gives the job a second name, drops a field of the payload, and adds a field with a default. The
// first attempt of each job fails.
const Mail = z.object(
  isNew ? { to: z.string(), locale: z.string().default("en") } : { to: z.string(), fax: z.string() },
);
for (const name of isNew ? ["mail", "mail.send"] : ["mail"])
  worker.task(defineJob(name, { input: Mail }), (task) => {
    if (task.attempt === 1) throw new Error("busy");
    effect(task, task.json().locale);
  });

// Version 2 adds a required field to the payload.
function parseInvoice(value) {
  if (isNew && !value.vat) throw new Error(`no vat in ${JSON.stringify(value)}`);
  return value;
}
worker.task(defineJob("invoice", { input: parseInvoice }), (task) => {
  task.json();
  effect(task, "sent");
});

// Version 2 adds a required field to a payment step's result, and so can't read what version 1 has saved. The
// handler must not mistake the decoding error for a failed payment, or it would pay again at another bank.
const Receipt = z.object({ card: z.string(), ...(isNew && { fee: z.number() }) });
worker.task(defineJob("order", { output: Receipt }), async (task, { step, receive }) => {
  const pay = (bank) => () => {
    effect(task, bank);
    return { card: "secret", ...(isNew && { fee: 0 }) };
  };
  const receipt = await step("first", pay("first"), Receipt).catch(() =>
    step("second", pay("second"), Receipt),
  );
  await receive("approved", "go");
  return receipt;
});

// Version 2 changes the type of a checkpoint.
worker.task(defineJob("import"), async (task, { saved, checkpoint, step, receive }) => {
  const cursor = await saved("cursor", isNew ? z.string() : z.number()).catch(() => undefined);
  if (!cursor) {
    await step(`page/${version}`, () => effect(task, "page"));
    await checkpoint("cursor", isNew ? "1" : 1);
  }
  await receive("approved", "go");
});

// Version 2 renames a class, drops a step, and adds a step for tasks that were enqueued after the deploy.
const Account = isNew ? class Customer {} : class User {};
worker.task(defineJob("signup"), async (task, { step, receive }) => {
  await step(
    "account",
    () => ({ id: 7 }),
    (fields) => Object.assign(new Account(), fields),
  );
  if (!isNew) await step("survey", () => effect(task, "survey"));
  if (isNew && task.enqueuedAt >= new Date(cutoff)) await step("verify", () => effect(task, "verify"));
  await receive("confirmed", "go");
  await step("welcome", () => effect(task, "welcome"));
});

await worker.run({ signals: true });
