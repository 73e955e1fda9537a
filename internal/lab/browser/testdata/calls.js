// Calls of a page by Connect for Web. Each returns one line, which connect_test.go compares.
import { createClient, Code } from "@connectrpc/connect";
import { createConnectTransport, createGrpcWebTransport } from "@connectrpc/connect-web";
import { TaskService, TaskState } from "./gen/reparto/v1/task_pb.js";
import { PayloadService } from "./gen/reparto/v1/payload_pb.js";
import { AdminService } from "./gen/reparto/v1/admin_pb.js";

const baseUrl = "http://localhost:8080"; // the test replaces it
const transports = {
  json: createConnectTransport({ baseUrl }),
  binary: createConnectTransport({ baseUrl, useBinaryFormat: true }),
  grpcweb: createGrpcWebTransport({ baseUrl }),
};
const bytes = (text) => new TextEncoder().encode(text);
const text = (bytes) => new TextDecoder().decode(bytes);
const errorOf = (call) => call.then(() => { throw new Error("the call has succeeded"); }, (e) => e);

// queued waits until a function has that many waiting tasks.
async function queued(admin, name, count) {
  for (;;) {
    const { functions } = await admin.listFunctions({});
    if ((functions.find((f) => f.name === name)?.queued ?? 0n) === count) return;
    await new Promise((again) => setTimeout(again, 20));
  }
}

const calls = {
  async result({ tasks }) {
    return text((await tasks.submit({ function: "sum", payload: bytes("1,2,3") })).result);
  },
  async failure({ tasks }) {
    return (await tasks.submit({ function: "sum", payload: bytes("x") })).failure.reason;
  },
  async details({ tasks }) {
    const e = await errorOf(tasks.submit({ function: "unknown", failFast: true }));
    const info = e.details.find((d) => d.type === "google.rpc.ErrorInfo");
    return `${Code[e.code]} ${text(info.value).match(/[A-Z_]{4,}/)}`;
  },
  async deadline({ tasks }) {
    return Code[(await errorOf(tasks.submit({ function: "unknown" }, { timeoutMs: 100 }))).code];
  },
  async abort({ tasks, admin, id }) {
    const user = new AbortController();
    const error = errorOf(tasks.submit({ function: id, timeout: { seconds: 3600n } }, { signal: user.signal }));
    await queued(admin, id, 1n);
    user.abort();
    await queued(admin, id, 0n);
    return Code[(await error).code];
  },
  async run({ tasks, id }) {
    const request = { task: { taskId: id, function: "sum", payload: bytes("4,5") }, wait: { seconds: 60n } };
    const answers = [await tasks.runTask(request), await tasks.runTask(request)];
    return answers.map((r) => `${text(r.task.result)} existed=${r.existed}`).join(", ");
  },
  async watch({ tasks, id }) {
    await tasks.enqueue({ tasks: [{ taskId: id, function: "unknown" }] });
    const states = new Set();
    for await (const { task } of tasks.watchTasks({ taskIds: [id] })) {
      if (task) states.add(TaskState[task.state]);
      if (task?.state === TaskState.QUEUED) await tasks.cancelTask({ taskId: id });
    }
    return [...states].join(" ");
  },
  async upload({ tasks, payloads }) {
    const body = bytes("x".repeat(300_000));
    const sha256 = new Uint8Array(await crypto.subtle.digest("SHA-256", body));
    const { ref, parts: [to] } = await payloads.prepareUpload({ function: "echo", sizeBytes: BigInt(body.length), sha256 });
    await fetch(to.url, { method: "PUT", headers: to.headers, body });
    const { resultDownload: from } = await tasks.submit({ function: "echo", payloadRef: ref, downloadResult: true });
    return `${(await (await fetch(from.url, { headers: from.headers })).text()).length} bytes`;
  },
};

window.call = (encoding, name) => {
  const [tasks, payloads, admin] = [TaskService, PayloadService, AdminService].map((s) => createClient(s, transports[encoding]));
  return calls[name]({ tasks, payloads, admin, id: `${name}-${encoding}` }).catch(String);
};
