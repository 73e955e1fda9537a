import { create } from "@bufbuild/protobuf";
import { messageOf } from "../../causes.js";
import { quote } from "../../check.js";
import { Content } from "../../content.js";
import {
  ReceiveSchema,
  SuspendSchema,
  type Receive,
  type Signal as Taken,
} from "../../gen/reparto/v1/worker_pb.js";
import { onlyNames } from "../../names.js";
import { parserFor } from "../../schema.js";
import { Fail } from "../fail.js";
import type { Signal, TimeoutOptions, ValueSchema } from "./api.js";
import type { Call } from "./call.js";
import { WaitTimeout } from "./errors.js";
import { checkName } from "./names.js";
import type { Run } from "./run.js";
import { checkSchema } from "./values.js";
import { timerOf } from "./waits.js";

export interface ReceiveOptions<T> extends TimeoutOptions {
  schema?: ValueSchema<T>;
}

const checkOptions = onlyNames<ReceiveOptions<unknown>>("receive", { timeout: true, schema: true });

/** The signals of a run; see SIGNALS in worker.proto. */
export class Inbox {
  /** What each saved receive has taken, by its name. */
  readonly #taken = new Map<string, Taken[]>();
  /** Resolves after the latest try. Tries take turns, so that only the winner of a race takes a signal. */
  #lastTry: Promise<unknown> = Promise.resolve();

  constructor(private readonly run: Run) {
    const { steps, signals } = run.host.assigned;
    for (const { name, received } of steps) if (received) this.#taken.set(name, []);
    for (const signal of signals) this.#taken.get(signal.takenBy)?.push(signal);
  }

  async receive<T>(call: Call, signal: string, options: ReceiveOptions<T> = {}): Promise<Signal<T>> {
    const { name } = call;
    const { waits } = this.run;
    checkOptions(options);
    checkSchema(name, options.schema);
    const request = create(SuspendSchema, { signal: checkName(signal) });
    const timer = timerOf(call, options);
    await this.run.names.use(call, "receive", [name], async () => {
      for (let orNone = false; !this.#taken.has(name);) {
        await this.#try(call, create(ReceiveSchema, { name, signal, orNone }));
        if (this.#taken.has(name)) return;
        if (call.lost) await waits.whileLost(call, request);
        else orNone = !(await waits.wait(call, request, { manual: true, timer })).ready;
      }
    });
    call.settled = true;
    const [taken] = this.#taken.get(name)!;
    if (!taken) throw new WaitTimeout(name);
    const received = await Content.validate(new Received(taken, options.schema && parserFor(options.schema)));
    if (options.schema) received.json();
    return received;
  }

  close(call: Call): Promise<Signal[]> {
    const { name } = call;
    return this.run.names.use(call, "receive", [name], async () => {
      if (!this.#taken.has(name)) await this.#try(call, create(ReceiveSchema, { name, closeInbox: true }));
      return this.#taken.get(name)!.map((taken) => new Received(taken));
    });
  }

  /** Sends nothing for a receive that has lost its race. */
  #try(call: Call, receive: Receive): Promise<void> {
    const { run } = this;
    const { name } = call;
    run.waits.leaveOrder(call);
    const tried = this.#lastTry.then(async () => {
      await run.waits.afterOutcomes(call);
      if (call.lost && !receive.closeInbox) return;
      await run.prepare(call, name);
      if (call.lost && !receive.closeInbox) return;
      const { steps, signals } = await run.save(name, { receive });
      if (!steps.some((step) => step.name === name)) return;
      this.#taken.set(name, signals);
      if (call.lost || (run.closed.aborted && !run.suspended)) this.#warnOfLoss(name, signals);
    });
    this.#lastTry = tried.catch(() => {});
    return tried;
  }

  #warnOfLoss(name: string, signals: Taken[]): void {
    const { assigned, logger } = this.run.host;
    for (const signal of signals)
      logger.warn(
        `${assigned.function}: ${quote(name)} has taken ${describe(signal)} after the handler had gone on without it: ` +
          "limit a receive with its option timeout",
      );
  }
}

class Received<T> extends Content<T> implements Signal<T> {
  readonly name: string;
  readonly id: string;

  constructor({ name, signalId, value }: Taken, parse?: (value: unknown) => T) {
    super(value, parse);
    this.name = name;
    this.id = signalId;
  }

  override text(): string {
    return this.#decode("text", () => super.text());
  }

  override json(): T {
    return this.#decode("the expected JSON", () => super.json());
  }

  #decode<V>(type: string, decode: () => V): V {
    try {
      return decode();
    } catch (cause) {
      if (cause instanceof Fail) throw cause;
      const signal = describe({ name: this.name, signalId: this.id });
      throw new Fail("STEP_VALUE_INVALID", `${signal} is not ${type}: ${messageOf(cause)}`, { cause });
    }
  }
}

function describe({ name, signalId }: Pick<Taken, "name" | "signalId">): string {
  return `the signal ${quote(name)} (${signalId})`;
}
