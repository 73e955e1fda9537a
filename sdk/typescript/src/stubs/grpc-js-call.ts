// The last link in the interceptors of a call of @grpc/grpc-js.

import {
  Metadata,
  status,
  type InterceptingListener,
  type InterceptorOptions,
  type NextCall,
} from "@grpc/grpc-js";
import { messageOf } from "../causes.js";
import type { Entry } from "./metadata.js";
import type { Answer, SharedCall, SharedCalls } from "./shared-calls.js";

type Call = ReturnType<NextCall>;
type Definition = InterceptorOptions["method_definition"];
type Context = Parameters<Call["sendMessageWithContext"]>[0];

/** The part of an error that becomes a call's status. */
interface Ending {
  code: number;
  message: string;
}

const REFUSED_OPTIONS = ["credentials", "host", "parent"] as const;

/** A request that was serialized when it was sent. A plain call begins later, when the caller may have changed it. */
class Serialized {
  constructor(readonly bytes: Buffer) {}
}

/** Returns the definition that the plain call of a `StubCall` needs. */
export function acceptingSerialized(method: Definition): Definition {
  const requestSerialize = (request: unknown) =>
    request instanceof Serialized ? request.bytes : method.requestSerialize(request);
  return { ...method, requestSerialize };
}

export function timedOut(): Ending {
  return { code: status.DEADLINE_EXCEEDED, message: "Deadline exceeded" };
}

/** Makes a unary call on the stream if it can. It records the caller's steps, and replays them for a plain call. */
export class StubCall implements Call {
  readonly #isUnary: boolean;
  readonly #steps: ((plain: Call) => void)[] = [];
  #metadata = new Metadata();
  #listener: Partial<InterceptingListener> = {};
  #payload?: Buffer;
  #shared?: SharedCall;
  #plain?: Call;
  /** The call has its status, and that is not from `#plain`. */
  #hasEnded = false;

  constructor(
    private readonly calls: SharedCalls,
    private readonly options: InterceptorOptions,
    private readonly nextCall: NextCall,
  ) {
    this.#isUnary = !options.method_definition.requestStream && !options.method_definition.responseStream;
  }

  start(metadata: Metadata, listener: Partial<InterceptingListener> = {}): void {
    this.#metadata = metadata.clone();
    this.#listener = listener;
    if (!this.#isUnary) return this.#callPlain();
    const refused = REFUSED_OPTIONS.find((name) => this.options[name]);
    if (!refused) return;
    const message = `createStub can't honour the option ${refused} of a unary call: make this call with a plain stub`;
    this.#fail({ code: status.INVALID_ARGUMENT, message });
  }

  sendMessageWithContext(context: Context, message: unknown): void {
    try {
      this.#payload = this.options.method_definition.requestSerialize(message);
    } catch (error) {
      return this.cancelWithStatus(
        status.INTERNAL,
        `Request message serialization failure: ${messageOf(error)}`,
      );
    }
    const request = new Serialized(this.#payload);
    this.#step((plain) => plain.sendMessageWithContext(context, request));
  }

  sendMessage(message: unknown): void {
    this.sendMessageWithContext({}, message);
  }

  startRead(): void {
    this.#step((plain) => plain.startRead());
  }

  halfClose(): void {
    this.#step((plain) => plain.halfClose());
    if (this.#isUnary && !this.#hasEnded) this.#share();
  }

  cancelWithStatus(code: status, message: string): void {
    if (this.#plain) return this.#plain.cancelWithStatus(code, message);
    this.#shared?.cancel({ code, message });
    this.#fail({ code, message });
  }

  getPeer(): string {
    return this.#plain?.getPeer() ?? new URL(this.calls.endpoint.url).host;
  }

  getAuthContext(): ReturnType<Call["getAuthContext"]> {
    return this.#plain?.getAuthContext() ?? null;
  }

  #step(step: (plain: Call) => void): void {
    if (this.#plain) step(this.#plain);
    else this.#steps.push(step);
  }

  #share(): void {
    const { method_definition: method, deadline = Infinity } = this.options;
    const timeoutMs = Number(deadline) - Date.now();
    const request = { path: method.path, metadata: entriesOf(this.#metadata), timeoutMs };
    this.#shared = this.#payload && this.calls.start({ ...request, payload: this.#payload });
    if (!this.#shared) return this.#callPlain();
    this.#shared.answer.then(
      (answer) => (answer ? this.#receive(answer) : this.#callPlain()),
      (error: Partial<Ending>) => this.#fail(error),
    );
  }

  #callPlain(): void {
    const begin = (token?: Entry) => {
      if (this.#hasEnded) return;
      if (token) this.#metadata.set(...token);
      const plain = (this.#plain = this.nextCall(this.options)); // throws if the stub is closed
      plain.start(this.#metadata, this.#listener);
      for (const step of this.#steps.splice(0)) step(plain);
    };
    this.calls
      .tokenHeader((name) => this.#metadata.get(name).length > 0)
      .then(begin)
      .catch((error: Partial<Ending>) => this.#fail(error));
  }

  #receive({ code, message, response, headers, trailers }: Answer): void {
    // Without headers, gRPC sends an error as trailers only.
    const initial = code === status.OK || headers.length > 0 ? metadataOf(headers) : undefined;
    let value = null;
    try {
      const bytes = Buffer.from(response.buffer, response.byteOffset, response.length);
      if (code === status.OK) value = this.options.method_definition.responseDeserialize(bytes);
    } catch (error) {
      const message = `Response message parsing error: ${messageOf(error)}`;
      return this.#end({ code: status.INTERNAL, message }, [], initial, null);
    }
    this.#end({ code, message }, trailers, initial, value);
  }

  #fail({ code = status.UNAVAILABLE, message = "" }: Partial<Ending>): void {
    this.#end({ code, message }, [], undefined, null);
  }

  #end({ code, message }: Ending, trailers: Entry[], initial: Metadata | undefined, value: unknown): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    // As after a plain call, the listener runs later, and its exception is an uncaught one.
    process.nextTick(() => {
      if (initial) this.#listener.onReceiveMetadata?.(initial);
      if (!this.options.method_definition.responseStream) this.#listener.onReceiveMessage?.(value);
      this.#listener.onReceiveStatus?.({ code, details: message, metadata: metadataOf(trailers) });
    });
  }
}

function entriesOf(metadata: Metadata): Entry[] {
  return Object.keys(metadata.getMap()).flatMap((name) =>
    metadata
      .get(name)
      .map((value): Entry => [name, typeof value === "string" ? value : value.toString("base64")]),
  );
}

function metadataOf(entries: Entry[]): Metadata {
  const metadata = new Metadata();
  for (const [name, value] of entries) {
    if (name.endsWith("-bin")) metadata.add(name, Buffer.from(value, "base64"));
    else if (name === "set-cookie") metadata.add(name, value);
    else metadata.set(name, [...metadata.get(name), value].join(", ")); // as Node's HTTP/2 does
  }
  return metadata;
}
