import { createClient } from "@reparto/sdk";

const port = Number(new URLSearchParams(location.search).get("port") ?? 8080);
const client = createClient({ baseUrl: `http://${location.hostname}:${port}` });
const form = document.querySelector("form");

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

if (sessionStorage.task) add(JSON.parse(sessionStorage.task));
