// node --test test.mjs
// These tests need no balancer: the fake client records the tasks, and runs their handlers in this process.

import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { FakeClient } from "@reparto/sdk/testing";
import { createApp } from "./app.mjs";
import { offerStories, Overloaded } from "./tasks.mjs";

async function start(t) {
  const client = new FakeClient({ logger: { info() {}, warn() {} } });
  const server = createApp(client).listen(0, "127.0.0.1");
  t.after(() => (server.close(), server.closeAllConnections(), client.close()));
  await once(server, "listening");
  const url = `http://127.0.0.1:${server.address().port}/stories`;
  return {
    client,
    order: (hero) => fetch(`${url}?hero=${hero}`, { method: "POST" }),
    read: (id, headers) => fetch(`${url}/${id}`, { headers }),
  };
}

async function eventsOf(response) {
  return [...(await response.text()).matchAll(/^data: (.*)/gm)].map(([, data]) => JSON.parse(data));
}

test("an order becomes a task, and a bad one does not", async (t) => {
  const { client, order } = await start(t);
  assert.equal((await order("")).status, 400);
  const id = await (await order("Ada")).text();
  assert.deepEqual(
    client.recorded.map((task) => [task.id, task.function, task.json()]),
    [[id, "tell", { hero: "Ada" }]],
  );
});

test("a reader continues after its last event", async (t) => {
  const { client, order, read } = await start(t);
  offerStories(client, (hero) => [hero, " sleeps."]);
  const id = await (await order("Ada")).text();
  const [, first] = /^id: (.*)/.exec(await (await read(id)).text());
  assert.deepEqual(await eventsOf(await read(id, { "last-event-id": first })), [
    { text: " sleeps.", restarted: false },
    { story: "Ada sleeps." },
  ]);
});

test("an overloaded model is asked again, and the story starts over", async (t) => {
  const { client, order, read } = await start(t);
  let calls = 0;
  offerStories(client, function* () {
    yield `Take ${++calls}`;
    if (calls === 1) throw new Overloaded();
  });
  const events = await eventsOf(await read(await (await order("Ada")).text()));
  assert.deepEqual(events.pop(), { story: "Take 2" });
  assert.equal(events.map(({ text, restarted }) => (restarted ? "|" : "") + text).join(""), "Take 1|Take 2");
});

test("a visitor sees neither the message of a failure nor other tasks", async (t) => {
  const { client, order, read } = await start(t);
  offerStories(client, () => assert.fail("the key is wrong"));
  assert.deepEqual(await eventsOf(await read(await (await order("Ada")).text())), [
    { error: "HANDLER_ERROR" },
  ]);
  assert.equal((await read(await client.enqueue("payroll", ""))).status, 404);
  assert.equal((await read(`story-${"0".repeat(36)}`)).status, 404);
});
