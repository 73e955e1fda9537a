// A user of the OpenAI SDK. Its arguments are the base URL, the key, and the name of an action.
import OpenAI from "openai";

const [baseURL, apiKey, action] = process.argv.slice(-3);
const openai = new OpenAI({ baseURL, apiKey, maxRetries: 0 });

/** @param {number} tokens */
function chat(tokens) {
  return { model: "any", messages: [{ role: "user", content: "Hello" }], temperature: 0, max_tokens: tokens };
}

const endless = { ...chat(60_000), stream: true };

/** @type {Record<string, () => Promise<void>>} */
const actions = {
  async models() {
    for await (const model of openai.models.list()) {
      console.log(model.id);
    }
  },

  async complete() {
    const answer = await openai.chat.completions.create(chat(200));
    console.log(answer.choices[0].message.content);
  },

  async stream() {
    let text = "";
    for await (const chunk of await openai.chat.completions.create({ ...chat(200), stream: true })) {
      text += chunk.choices[0]?.delta.content ?? "";
    }
    console.log(text);
  },

  async leave() {
    for await (const chunk of await openai.chat.completions.create(endless)) {
      if (chunk.choices[0].delta.content) {
        console.log(chunk.model);
        break;
      }
    }
  },

  async follow() {
    for await (const chunk of await openai.chat.completions.create(endless)) {
      console.log("chunk of", chunk.model);
    }
  },
};

try {
  await actions[action]();
} catch (error) {
  console.log("error:", error.message);
  process.exitCode = 1;
}
