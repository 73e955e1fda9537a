import { createClient } from "@reparto/sdk";

const port = Number(new URLSearchParams(location.search).get("port") ?? 8080);
const client = createClient({ baseUrl: `http://${location.hostname}:${port}` });
const form = document.forms.sum;
const { dictation } = document.forms;

// The task is saved before it is sent, so that a reloaded page goes on waiting for it.
async function add(task) {
  sessionStorage.task = JSON.stringify(task);
  form.numbers.value = task.numbers;
  form.result.value = "Waiting…";
  form.add.disabled = true;
  try {
    const sum = await client.run("sum", task.numbers, { id: task.id });
    form.result.value = sum.text();
  } catch (error) {
    form.result.value = error.message;
  }
  form.add.disabled = false;
  delete sessionStorage.task;
}

form.addEventListener("submit", (event) => {
  event.preventDefault();
  add({ id: crypto.randomUUID(), numbers: form.numbers.value });
});

// A reloaded page joins the task by its ID, and reads its output again from the beginning.
async function dictate(task) {
  sessionStorage.dictation = JSON.stringify(task);
  const { text, words, status, dictate } = dictation.elements;
  const progress = dictation.querySelector("progress");
  text.value = task.text;
  words.value = "";
  progress.value = 0;
  status.value = "Waiting…";
  dictate.disabled = true;
  try {
    await client.enqueue("dictate", task.text, { id: task.id });
    for await (const item of client.output(task.id)) {
      if (item.restarted) words.value = ""; // another attempt has begun
      if (item.skipped) words.append("[…]");
      if (item.kind === "data") words.append(item.text());
      if (item.kind === "progress") progress.value = item.percent;
    }
    status.value = (await client.wait(task.id)).text();
  } catch (error) {
    status.value = error.message;
  }
  dictate.disabled = false;
  delete sessionStorage.dictation;
}

dictation.addEventListener("submit", (event) => {
  event.preventDefault();
  dictate({ id: crypto.randomUUID(), text: dictation.elements.text.value });
});

if (sessionStorage.task) add(JSON.parse(sessionStorage.task));
if (sessionStorage.dictation) dictate(JSON.parse(sessionStorage.dictation));
