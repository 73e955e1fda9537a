// A caller or a handler, with the SDK or with bare @grpc/grpc-js; see languages.go.
import { randomBytes } from "node:crypto";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { config, say, sdk } from "./role.mjs";

const library = await import(config.Bare ? "@grpc/grpc-js" : sdk);
const payload = randomBytes(config.Size);
const nothing = Buffer.alloc(0);
const same = (bytes) => bytes;

const vector = () => Array.from({ length: 1536 }, () => (Math.random() - 0.5) / 12);
const embeddings = { data: Array.from({ length: 32 }, (_, index) => ({ index, embedding: vector() })) };

async function sendPieces(send) {
  for (let number = 0; number < config.Pieces; number++) {
    if (number) await sleep(config.Interval / 1e6);
    await send(payload);
  }
}

async function count(pieces, bytesOf) {
  let found = 0;
  for await (const piece of pieces) if (bytesOf(piece).length === config.Size) found++;
  return found;
}

function startWorker() {
  const worker = new library.Worker({ balancer: config.Address, slots: 256 });
  worker.task("echo", async (task) => task.bytes());
  worker.task(library.defineFunction("embed"), async () => embeddings);
  worker.task("stream", (_, { emit }) => sendPieces(emit));
  void worker.run();
  return worker.ready;
}

function startServer() {
  const server = new library.Server();
  const offer = (name, type, handler) => server.register(`/bare/${name}`, handler, same, same, type);
  offer("echo", "unary", (call, reply) => reply(null, call.request));
  offer("embed", "unary", (_, reply) => reply(null, Buffer.from(JSON.stringify(embeddings))));
  offer("stream", "serverStream", (call) => sendPieces((piece) => call.write(piece)).then(() => call.end()));
  return promisify(server.bindAsync.bind(server))(config.Address, library.ServerCredentials.createInsecure());
}

// Each of these functions makes one call. That of a stream returns the number of pieces.
function sdkCalls() {
  const client = library.createClient({ balancer: config.Address });
  const embed = library.defineFunction("embed");
  return {
    echo: async () => (await client.submit("echo", payload)).bytes(),
    embed: async () => (await client.submit(embed, null)).json(),
    stream: () => count(client.stream("stream", ""), (piece) => piece.bytes()),
  };
}

function bareCalls() {
  const client = new library.Client(config.Address, library.credentials.createInsecure());
  const unary = promisify(client.makeUnaryRequest.bind(client));
  return {
    echo: () => unary("/bare/echo", same, same, payload),
    embed: async () => JSON.parse(await unary("/bare/embed", same, same, nothing)),
    stream: () => count(client.makeServerStreamRequest("/bare/stream", same, same, nothing), same),
  };
}

async function runCaller() {
  const call = (config.Bare ? bareCalls() : sdkCalls())[config.Work];
  for await (const line of createInterface(process.stdin)) {
    const until = performance.now() + 1000 * Number(line);
    let done = 0;
    async function repeat() {
      do {
        const answer = await call();
        done += config.Work === "stream" ? answer : 1;
      } while (performance.now() < until);
    }
    await Promise.all(Array.from({ length: config.InFlight }, repeat));
    say("answer", done);
  }
}

if (config.Role === "caller") {
  await runCaller();
} else {
  await (config.Bare ? startServer() : startWorker());
  say("ready");
}
