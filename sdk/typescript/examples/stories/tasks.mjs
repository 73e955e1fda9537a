// The function that the web server and the worker share, and its handler.

import { setTimeout as sleep } from "node:timers/promises";
import { defineFunction } from "@reparto/sdk";

/** Checks the payload at the web server, and again at the worker. */
export function parseOrder(value) {
  if (typeof value?.hero !== "string" || !value.hero.trim() || value.hero.length > 100)
    throw new TypeError("pass a hero of 1 to 100 characters");
  return { hero: value.hero };
}

export const tell = defineFunction("tell", { input: parseOrder });

/** A model's answer when it has too much to do. */
export class Overloaded extends Error {}

/** Stands in for a language model, which yields a text word by word. */
export async function* storyteller(hero, signal) {
  const story =
    `Once upon a time, ${hero} found a door in the garden wall. Behind it lay a road, and at its end ` +
    `a town where every clock ran backwards. ${hero} stayed for a year, and was home before breakfast.`;
  for (const word of story.split(/(?<= )/)) yield await sleep(60, word, { signal });
}

/** Adds the handler to a `Worker`, or in tests to a `FakeClient`. */
export function offerStories(worker, model = storyteller) {
  async function handler(task, { emit, log, signal }) {
    log(`attempt ${task.attempt} begins`);
    let story = "";
    for await (const word of model(task.json().hero, signal)) {
      story += word;
      await emit(word);
    }
    return story;
  }
  return worker.task(tell, handler, { retryOn: Overloaded, backoff: { initial: "200ms", jitter: 0.5 } });
}
