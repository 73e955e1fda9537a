import { writeFileSync } from "node:fs";
import { expect, test } from "vitest";
import { balancer, client, directory, gate, worker } from "./setup.js";

function limits(text: string): string {
  const path = `${directory()}/limits`;
  writeFileSync(path, `functions: {f: {${text}}}`);
  return `--functions=${path}`;
}

test("keep-first answers with the unfinished task of the key", async () => {
  const c = client((await balancer(limits("on-limit: keep-first"))).grpc);
  for (const id of ["a", "b"]) expect(await c.enqueue("f", id, { id, key: "k" })).toBe("a");
  expect(await c.enqueueAll([{ function: "f", input: "c", key: "k" }])).toEqual(["a"]);
});

test("the next holder of a task stops its handler in another session", async () => {
  const flags = [limits("key-order: strict"), `--store=file:${directory()}/data`];
  const { handler, signals, entered, release } = gate();
  const first = await balancer(...flags);
  worker(first.grpc, { f: handler }, { id: "w" });
  await client(first.grpc).enqueue("f", "", { id: "a" });
  await entered();
  await first.stop();
  const second = await balancer(...flags);
  worker(second.grpc, { f: handler }, { id: "w" });
  await expect.poll(() => signals[0]?.aborted).toBe(true);
  expect((await client(second.grpc).get("a")).attempts).toHaveLength(1);
  release();
  await entered(2);
});
