import type { DescMethod } from "@bufbuild/protobuf";
import { Code, createClient, type Transport } from "@connectrpc/connect";
import { abortable } from "../abort.js";
import { fromCall, isBreak, noConnection, NoVerdict } from "../errors.js";
import { Health } from "../gen/health_pb.js";
import { FRESH_MS, PATIENCE_MS, type Check } from "../liveness.js";
import { after } from "../time.js";
import { Addresses } from "./addresses.js";
import { Connection, type Endpoint } from "./connection.js";

/** These calls are never copied, so they are only sent to a balancer that has just answered. */
const SENT_ONCE = new Set(["Submit", "RetryTask", "RepairTask", "PrepareUpload", "CompleteUpload"]);

/** The calls that are refused together cause only one new connection. */
const MOVE_PAUSE_MS = 200;

/** Carries unary calls and watches on one connection, which it replaces if the balancer fails. */
export class Channel implements Transport {
  readonly addresses = new Addresses();
  /** Called when later calls may reach another balancer. */
  onChange = () => {};
  /** The current connection, and those that still have calls. */
  readonly #connections = new Set<Connection>();
  #current: Connection;
  #checking?: Promise<boolean>;
  #answeredAt = -Infinity;
  /** The error of the last check, if a proxy or the network has answered in place of a balancer. */
  #absence?: string;
  #movedAt = -Infinity;
  #closed = false;

  constructor(private readonly endpoint: Endpoint) {
    this.#current = this.#connect();
  }

  readonly unary: Transport["unary"] = async (method, signal, ...rest) => {
    const doubtful = SENT_ONCE.has(method.name) && performance.now() - this.#answeredAt > FRESH_MS;
    if (doubtful && !(await abortable(this.check(), signal))) throw noConnection("it does not answer");
    try {
      const response = await this.#current.transport.unary(method, signal, ...rest);
      this.#answeredAt = performance.now();
      return response;
    } catch (error) {
      throw this.#explain(error, method);
    }
  };

  readonly stream: Transport["stream"] = async (method, signal, ...rest) => {
    if (method.name === "StreamCall") await abortable(this.#findBalancer(), signal);
    const explain = (error: unknown) => this.#explain(error, method);
    const rethrow = (error: unknown) => {
      throw explain(error);
    };
    function explained<T>(messages: AsyncIterable<T>): AsyncIterable<T> {
      const iterator = messages[Symbol.asyncIterator]();
      return { [Symbol.asyncIterator]: () => ({ next: () => iterator.next().catch(rethrow) }) };
    }
    try {
      const response = await this.#current.transport.stream(method, signal, ...rest);
      return { ...response, message: explained(response.message) };
    } catch (error) {
      throw explain(error);
    }
  };

  /** Concurrent callers share one check. A proxy may learn from its time limit that a balancer hangs. */
  readonly check: Check = () =>
    (this.#checking ??= this.#check().finally(() => (this.#checking = undefined)));

  /** Gives later calls a new connection, to the name's next address: another balancer may accept them. */
  leave(): void {
    if (performance.now() - this.#movedAt < MOVE_PAUSE_MS) return;
    this.#movedAt = performance.now();
    this.#replace();
  }

  close(): void {
    this.#closed = true;
    for (const connection of this.#connections) connection.close();
  }

  /** If a task itself met a proxy without a balancer, or a balancer that hangs, nobody could tell whether it has run. */
  async #findBalancer(): Promise<void> {
    const isFresh = performance.now() - this.#answeredAt <= FRESH_MS && this.#answeredAt > this.#movedAt;
    if (isFresh && this.#absence === undefined) return;
    if (!(await this.check())) throw noConnection("it does not answer");
    if (this.#absence !== undefined) throw noConnection(this.#absence);
  }

  async #check(): Promise<boolean> {
    const connection = this.#current;
    const limit = new AbortController();
    // The deadline ends the call. This timer is for a connection that never opens.
    const cancelTimeout = after(PATIENCE_MS, () => setImmediate(() => limit.abort()));
    const call = createClient(Health, connection.transport).check({}, { timeoutMs: PATIENCE_MS });
    let failure: NoVerdict | undefined;
    const answered = await abortable(call, limit.signal).then(
      () => true,
      (error) => {
        failure = fromCall(error);
        return !limit.signal.aborted && error.code !== Code.DeadlineExceeded;
      },
    );
    cancelTimeout();
    this.#absence = failure && isBreak(failure) ? failure.message : undefined;
    if (answered) this.#answeredAt = performance.now();
    else if (connection === this.#current) this.#replace();
    return answered;
  }

  #replace(): void {
    if (this.#closed) return;
    const connection = this.#current;
    connection.demoteAddress();
    connection.closeWhenIdle(() => this.#connections.delete(connection));
    this.#current = this.#connect();
    this.onChange();
  }

  #connect(): Connection {
    const connection = new Connection(this.endpoint, this.addresses, (session) => {
      const onEnd = () => connection === this.#current && this.onChange();
      session.once("goaway", onEnd).once("close", onEnd);
    });
    this.#connections.add(connection);
    return connection;
  }

  /** Adds the remedy to the answer of a balancer that lacks a call. */
  #explain(thrown: unknown, { name, parent }: DescMethod): unknown {
    const { code, reason, message } = fromCall(thrown);
    if (code !== Code.Unimplemented || reason || !/^unknown (method|service)/.test(message)) return thrown;
    const advice = `the balancer at ${this.endpoint.url} does not have the call ${name}: update the balancer`;
    return new NoVerdict(code, "FEATURE_MISSING", advice, {
      metadata: { method: `/${parent.typeName}/${name}` },
    });
  }
}
