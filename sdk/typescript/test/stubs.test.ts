// The stubs of Connect and grpc-js on the client's stream, compared with plain ones through the same balancer.

import { AsyncLocalStorage } from "node:async_hooks";
import { execFileSync } from "node:child_process";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { readFileSync, writeFileSync } from "node:fs";
import type { ClientHttp2Stream } from "node:http2";
import { create, createFileRegistry, fromBinary, toBinary } from "@bufbuild/protobuf";
import {
  file_google_protobuf_wrappers,
  FileDescriptorProtoSchema,
  StringValueSchema,
  type StringValue,
} from "@bufbuild/protobuf/wkt";
import { Code, ConnectError, createClient, type Transport } from "@connectrpc/connect";
import { createGrpcTransport } from "@connectrpc/connect-node";
import * as grpc from "@grpc/grpc-js";
import { createTransport, type TransportOptions } from "@reparto/sdk/connect";
import { createStub } from "@reparto/sdk/grpc-js";
import type { Client } from "@reparto/sdk/node";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { Health } from "../src/gen/health_pb.js";
import { TaskService } from "../src/gen/reparto/v1/task_pb.js";
import { authFile, balancer, client, directory, logger, proxy } from "./setup.js";
import { probeWorker } from "./probe-worker.js";

const MAX_PAYLOAD = 1 << 16;
type Pairs = [string, string][];

interface Options {
  method?: "Do" | "Other";
  metadata?: Pairs;
  timeoutMs?: number;
  signal?: AbortSignal;
}

/** All that a caller learns from a call. */
interface Observed {
  code: number;
  text?: string;
  [more: string]: unknown;
}

type Caller = (text: string, options?: Options) => Promise<Observed>;

/** Leaves out the fields of the protocol. */
function custom<T>(fields: Iterable<[string, T]>) {
  const ofProtocol = /^(content-type|grpc-(status|message|accept-encoding))$/;
  return Object.fromEntries([...fields].filter(([name]) => !ofProtocol.test(name)));
}

const type = ".google.protobuf.StringValue";
const file = create(FileDescriptorProtoSchema, {
  name: "a.proto",
  package: "test",
  syntax: "proto3",
  dependency: ["google/protobuf/wrappers.proto"],
  service: [
    { name: "A", method: ["Do", "Other"].map((name) => ({ name, inputType: type, outputType: type })) },
  ],
});
const service = createFileRegistry(file, () => file_google_protobuf_wrappers).getService("test.A")!;

function connectCaller(transport: Transport): Caller {
  const stub = createClient(service, transport) as unknown as Record<
    string,
    (request: object, options: object) => Promise<StringValue>
  >;
  return async (value, { method = "Do", metadata: headers, ...options } = {}) => {
    const seen: Observed = { code: 0 };
    const onHeader = (fields: Headers) => (seen.header = custom(fields));
    const onTrailer = (fields: Headers) => (seen.trailer = custom(fields));
    try {
      const response = await stub[method.toLowerCase()]!(
        { value },
        { ...options, headers, onHeader, onTrailer },
      );
      return { ...seen, text: response.value };
    } catch (error) {
      expect(Object.getPrototypeOf(error)).toBe(ConnectError.prototype);
      const { code, message, details, metadata, isWireError } = error as ConnectError;
      return { ...seen, code, message, details, metadata: custom(metadata), isWireError };
    }
  };
}

const serialize = (request: { value: string }) =>
  Buffer.from(toBinary(StringValueSchema, create(StringValueSchema, request)));
const deserialize = (bytes: Buffer) => fromBinary(StringValueSchema, bytes).value;

function grpcCaller(stub: grpc.Client, more: grpc.CallOptions = {}): Caller {
  onTestFinished(() => stub.close());
  return (value, { method = "Do", metadata: pairs = [], timeoutMs = Infinity, signal } = {}) => {
    const metadata = new grpc.Metadata();
    for (const [name, value] of pairs)
      metadata.add(name, name.endsWith("-bin") ? Buffer.from(value, "base64") : value);
    const fields = (of: grpc.Metadata) => custom(Object.entries(of.toJSON()));
    const seen = {};
    const note = (error: grpc.ServiceError | null, text?: string) =>
      Object.assign(seen, { text, error: error?.message });
    const options = { deadline: Date.now() + timeoutMs, ...more };
    const request = { value };
    const call = stub.makeUnaryRequest(
      `/test.A/${method}`,
      serialize,
      deserialize,
      request,
      metadata,
      options,
      note,
    );
    request.value = "changed after the call began";
    signal?.addEventListener("abort", () => call.cancel());
    call.on("metadata", (header) => Object.assign(seen, { header: fields(header) }));
    return new Promise((resolve) =>
      call.on("status", ({ code, details, metadata }) =>
        resolve({ ...seen, code, details, trailer: fields(metadata) }),
      ),
    );
  };
}

const libraries = [
  {
    name: "Connect",
    shared: (sdk: Client, options?: TransportOptions) => connectCaller(createTransport(sdk, options)),
    plain: (url: string) => connectCaller(createGrpcTransport({ baseUrl: url })),
  },
  {
    name: "grpc-js",
    shared: (sdk: Client, options?: TransportOptions) => grpcCaller(createStub(grpc.Client, sdk, options)),
    plain: (url: string) => grpcCaller(new grpc.Client(new URL(url).host, grpc.credentials.createInsecure())),
  },
];

/** Starts a balancer with a worker for /test.A/Do, and counts the HTTP/2 streams of this process. */
async function start(maxPayload = MAX_PAYLOAD) {
  const rights = {
    root: { submit: ["*"], work: ["*"] },
    shop: { submit: ["*"] },
    other: { submit: ["sum"] },
  };
  const running = await balancer(authFile(rights), `--max-payload=${maxPayload}`);
  const url = running.grpc;
  const worker = await probeWorker(url, "root");
  const counts = { plain: 0, streams: 0 };
  const count = (message: unknown) => {
    const path = String((message as { stream: ClientHttp2Stream }).stream.sentHeaders[":path"]);
    if (path.startsWith("/test.A/")) counts.plain++;
    if (path.endsWith("/SubmitStream")) counts.streams++;
  };
  subscribe("http2.client.stream.created", count);
  onTestFinished(() => void unsubscribe("http2.client.stream.created", count));
  /** Returns a client whose stream the balancer has accepted or refused. */
  async function open(token = "shop", at = url) {
    const sdk = client(at, "grpc", { token });
    await expect(sdk.submit("no such function", "")).rejects.toThrow();
    return sdk;
  }
  return { url, running, worker, counts, open };
}

const cases: Record<string, Options & { text?: string; token?: string; isPlain?: true }> = {
  "no metadata": {},
  "an empty response": { text: "" },
  metadata: {
    metadata: [
      ["x-a-bin", "AP8"],
      ["x-b", "2"],
      ["traceparent", "t"],
    ],
  },
  "a repeated name": {
    metadata: [
      ["x-b", "2"],
      ["x-b", "1"],
    ],
  },
  "headers and trailers": { text: "headers" },
  "a status": { text: "fail" },
  "a status with details": { text: "details" },
  "a deadline": { text: "deadline", timeoutMs: 2_000_000 },
  "an invalid option": { metadata: [["reparto-priority", "9"]] },
  "a forged principal": { metadata: [["reparto-principal", "root"]] },
  "the service's token": { metadata: [["authorization", "Bearer a.b.c"]] },
  "another principal": { metadata: [["reparto-authorization", "Bearer root"]], isPlain: true },
  "a token per call": { token: "", metadata: [["authorization", "Bearer shop"]], isPlain: true },
  "no right": { token: "other", isPlain: true },
  "a task ID": { metadata: [["reparto-task-id", "order-1"]], isPlain: true },
  "an unknown method": { method: "Other", isPlain: true },
  "a name of gRPC": { metadata: [["grpc-x", "1"]], isPlain: true },
  "a large request": { text: "x".repeat(MAX_PAYLOAD + 1), isPlain: true },
};

const SHOP: Pairs = [["authorization", "Bearer shop"]];

describe.each(libraries)("$name", ({ shared, plain }) => {
  test("each call equals a plain one", async () => {
    const { url, counts, open } = await start();
    const callPlain = plain(url);
    for (const [name, { text = "hola", token = "shop", isPlain, ...options }] of Object.entries(cases)) {
      const call = shared(await open(token));
      counts.plain = 0;
      const got = await call(text, options);
      expect(counts.plain, name).toBe(isPlain ? 1 : 0);
      const metadata = [...(options.metadata ?? [])];
      const lacksToken = token && !new Headers(metadata).has("reparto-authorization");
      if (lacksToken) metadata.push(["reparto-authorization", `Bearer ${token}`]);
      expect(got, name).toEqual(await callPlain(text, { ...options, metadata }));
    }
  });

  test("the first call has the stream opened", async () => {
    const { url, counts } = await start();
    const call = shared(client(url, "grpc", { token: "shop" }));
    expect((await call("first")).text).toMatch(/^first.*shop/);
    expect(counts.plain).toBe(1);
    while (counts.plain > 0) {
      counts.plain = 0;
      expect((await call("later")).text).toMatch(/^later.*shop/);
    }
  });

  test("a token function gives each call its own principal", async () => {
    const { url } = await start();
    const [tenant, warn] = [new AsyncLocalStorage<string>(), vi.fn()];
    const sdk = client(url, "grpc", {
      token: async () => tenant.getStore() ?? "root",
      logger: { ...logger, warn },
    });
    await sdk.submit("/test.A/Do", ""); // it opens the stream
    const names = ["shop", "root", "shop", "root"];
    const answers = await Promise.all(names.map((name) => tenant.run(name, () => shared(sdk)("who"))));
    expect(answers.map(({ text }) => /shop|root/.exec(text!)?.[0])).toEqual(names);
    expect(warn.mock.calls).toEqual([[expect.stringContaining("sharedToken: true")]]);
  });

  test("a token of one identity shares the stream", async () => {
    const { url, counts } = await start();
    const [tokenFile, warn] = [`${directory()}/token`, vi.fn()];
    writeFileSync(tokenFile, "shop");
    for (const [access, options] of [
      [{ tokenFile }, {}],
      [{ token: () => "shop" }, { sharedToken: true }],
    ]) {
      const sdk = client(url, "grpc", { ...access, logger: { ...logger, warn } });
      await sdk.submit("/test.A/Do", "");
      expect((await shared(sdk, options as TransportOptions)("who")).text).toContain("shop");
    }
    expect([counts.plain, warn.mock.calls]).toEqual([0, []]);
  });

  test("a request from 256 KiB is a plain call", async () => {
    const { counts, open } = await start(1 << 20);
    const call = shared(await open());
    const framing = 4; // of the message's one field
    for (const [size, plain] of [
      [(256 << 10) - 1, 0],
      [256 << 10, 1],
    ] as const) {
      const { code } = await call("x".repeat(size - framing));
      expect([code, counts.plain]).toEqual([0, plain]);
    }
  });

  test("a refused stream is not tried for each call", async () => {
    const { counts, open } = await start();
    const call = shared(await open(""));
    for (let i = 0; i < 20; i++) expect((await call("", { metadata: SHOP })).code).toBe(0);
    expect(counts).toEqual({ plain: 20, streams: 1 });
  });

  test("concurrent calls get their own answers", async () => {
    const { counts, open } = await start();
    const call = shared(await open());
    const answers = await Promise.all(Array.from({ length: 300 }, (_, i) => call(`${i};`)));
    expect(answers.map(({ text }) => parseInt(text!))).toEqual([...answers.keys()]);
    expect(counts.plain).toBe(0);
  });

  test("a deadline ends a call, also if the balancer hangs", async () => {
    const { url, open } = await start();
    const between = await proxy(url);
    const call = shared(await open("shop", between.url));
    expect((await call("hang", { timeoutMs: 50 })).code).toBe(Code.DeadlineExceeded);
    between.freeze();
    expect((await call("hang", { timeoutMs: 50 })).code).toBe(Code.DeadlineExceeded);
  });

  test("cancellation equals that of a plain call", async () => {
    const { url, worker, counts, open } = await start();
    const call = shared(await open());
    const controller = new AbortController();
    const { signal } = controller;
    const ends = [
      call("hang", { signal }),
      call("hang", { signal, metadata: [["reparto-authorization", "Bearer root"]] }),
      plain(url)("hang", { signal, metadata: SHOP }),
    ];
    await expect.poll(() => worker.hanging).toBe(3);
    controller.abort();
    const [onStream, becamePlain, want] = await Promise.all(ends);
    expect([onStream, becamePlain, want!.code, counts.plain]).toEqual([want, want, Code.Canceled, 2]);
    await expect.poll(() => worker.cancelled).toBe(3);
  });

  test("a broken connection repeats no call", async () => {
    const { url, worker, counts, open } = await start();
    const between = await proxy(url);
    const sdk = await open("shop", between.url);
    const end = shared(sdk)("hang");
    await expect.poll(() => worker.hanging).toBe(1);
    between.cut();
    expect((await end).code).toBe(Code.Unavailable);
    await expect.poll(() => worker.cancelled).toBe(1);
    await sdk.submit("/test.A/Do", ""); // a repeat would be before this on the next stream
    expect([worker.hanging, counts.plain]).toEqual([1, 0]);
  });

  test("a stopping balancer refuses without a wait for the next", async () => {
    const { running, worker, open } = await start();
    const call = shared(await open());
    const leave = new AbortController();
    const end = call("hang", { signal: leave.signal }); // it keeps the balancer in its drain
    await expect.poll(() => worker.hanging).toBe(1);
    void running.stop("SIGTERM");
    let code = 0;
    while (code === 0) ({ code } = await call("", { timeoutMs: 30_000 })); // a task would wait for longer
    leave.abort();
    expect([code, (await end).code]).toEqual([Code.Unavailable, Code.Canceled]);
  });

  test("closing the client cancels its calls, and later ones", async () => {
    const { worker, counts, open } = await start();
    const sdk = await open();
    const call = shared(sdk);
    const end = call("hang");
    await expect.poll(() => worker.hanging).toBe(1);
    await sdk.close();
    expect([(await end).code, (await call("")).code, counts.plain]).toEqual([
      Code.Canceled,
      Code.Canceled,
      0,
    ]);
  });

  test("a client for the HTTP port is refused", () => {
    expect(() => shared(client("http://127.0.0.1:1", "http"))).toThrow("@reparto/sdk/node");
  });
});

test("Connect: a streaming method is a plain call with the client's token", async () => {
  const transport = createTransport(await (await start()).open());
  const frames = createClient(TaskService, transport).submitStream((async function* () {})());
  expect((await frames[Symbol.asyncIterator]().next()).value.limits).toBeDefined();
  expect(await createClient(Health, transport).check({})).toBeDefined();
});

test("grpc-js: a streaming method is a plain call with the client's token", async () => {
  const stub = createStub(grpc.Client, await (await start()).open());
  onTestFinished(() => stub.close());
  const same = (bytes: Buffer) => bytes;
  const call = stub.makeBidiStreamRequest("/reparto.v1.TaskService/SubmitStream", same, same);
  call.write(Buffer.alloc(0));
  call.end(Buffer.alloc(0));
  expect((await call.toArray()).length).toBeGreaterThan(0);
});

test("grpc-js: the interceptors of the stub and of a call run", async () => {
  const { counts, open } = await start();
  const adding =
    (value: string): grpc.Interceptor =>
    (options, nextCall) =>
      new grpc.InterceptingCall(nextCall(options), {
        start: (metadata, listener, next) => (metadata.add("x-by", value), next(metadata, listener)),
      });
  const stub = createStub(grpc.Client, await open(), { interceptors: [adding("stub")] });
  expect((await grpcCaller(stub)("x")).text).toContain('"stub"');
  expect((await grpcCaller(stub, { interceptors: [adding("call")] })("x")).text).toContain('"call"');
  expect((await grpcCaller(stub, { interceptor_providers: [() => adding("own")] })("x")).text).toContain(
    '"own"',
  );
  expect(counts.plain).toBe(0);
});

test("grpc-js: an option that the stream can't honour, and a closed stub, are errors", async () => {
  const { worker, open } = await start();
  const stub = createStub(grpc.Client, await open());
  for (const option of [{ host: "other" }, { credentials: grpc.credentials.createEmpty() }])
    expect((await grpcCaller(stub, option)("hang")).code).toBe(grpc.status.INVALID_ARGUMENT);
  stub.close();
  expect(() => grpcCaller(stub)("hang")).toThrow("shut down");
  expect(worker.hanging).toBe(0);
});

test("grpc-js: an address that it can't use is refused", () => {
  expect(() => createStub(grpc.Client, client("https://127.0.0.1:1"))).toThrow("tls.servername");
  expect(() => createStub(grpc.Client, client("http://127.0.0.1:1/base"))).toThrow("without a path");
});

test.each([
  ["a name", "localhost", {}],
  ["a servername", "127.0.0.1", { servername: "tasks.test" }],
])("plain calls use the client's TLS, with %s", async (_, host, more) => {
  const [cert, key] = [`${directory()}/cert.pem`, `${directory()}/key.pem`];
  const request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test";
  const names = "servername" in more ? "DNS:tasks.test" : "DNS:localhost";
  const files = ["-addext", `subjectAltName=${names}`, "-out", cert, "-keyout", key];
  execFileSync("openssl", [...request.split(" "), ...files], { stdio: "ignore" });
  const { grpc: address } = await balancer(
    `--tls-cert=${cert}`,
    `--tls-key=${key}`,
    `--tls-client-ca=${cert}`,
  );
  const url = `https://${host}:${new URL(address).port}`;
  const identity = { cert: readFileSync(cert), key: readFileSync(key), ...more };
  const options: Options = { metadata: [["grpc-x", "1"]] };
  for (const { name, shared } of libraries) {
    const trusting = shared(client(url, "grpc", { tls: { ...identity, ca: identity.cert } }));
    expect(await trusting("", options), name).toMatchObject({ code: Code.Unimplemented });
    const doubting = shared(client(url, "grpc", { tls: identity }));
    expect(JSON.stringify(await doubting("", options)), name).toMatch(/self.signed/);
  }
});
