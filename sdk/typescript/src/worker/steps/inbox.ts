import { create } from "@bufbuild/protobuf";
import { messageOf } from "../../causes.js";
import { quote } from "../../check.js";
import { Content } from "../../content.js";
import {
  ReceiveSchema,
  SuspendSchema,
  type Receive,
  type Signal as Taken,
  type Suspend,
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

/** The most names in one receive. */
const MAX_SIGNALS = 100;

const checkOptions = onlyNames<ReceiveOptions<unknown>>("receive", { timeout: true, schema: true });

/** The signals of a run; see SIGNALS in worker.proto. */
export class Inbox {
  /** What each saved receive has taken, by its name. */
  readonly #taken = new Map<string, Taken[]>();
  /** The calls of this pass, by name. */
  readonly #made = new Map<string, Call>();
  /** Resolves after the latest try. Tries take turns, so that only the winner of a race takes a signal. */
  #lastTry: Promise<unknown> = Promise.resolve();

  constructor(private readonly run: Run) {
    const { steps, signals } = run.host.assigned;
    for (const { name, received } of steps) if (received) this.#taken.set(name, []);
    for (const signal of signals) this.#taken.get(signal.takenBy)?.push(signal);
  }

  /** Returns the names of the receives of this pass whose outcomes have not reached the handler. */
  undelivered(): string[] {
    return [...this.#made.values()].filter(({ delivered }) => !delivered).map(({ name }) => name);
  }

  async receive<T>(
    call: Call,
    signals: string | readonly string[],
    options: ReceiveOptions<T> = {},
  ): Promise<Signal<T>> {
    const { name } = call;
    const { names, waits } = this.run;
    checkOptions(options);
    checkSchema(name, options.schema);
    const request = waitFor(name, signals);
    const timer = timerOf(call, options);
    await names.use(call, "receive", [name], async () => {
      this.#made.set(name, call);
      if (!this.#taken.has(name)) return await this.#takeNext(call, request, timer);
      waits.contest.joinSaved(call, names.ends.get(name) ?? 0n);
      await waits.contest.turn(call);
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
      this.#made.set(name, call);
      if (!this.#taken.has(name)) await this.#try(call, create(ReceiveSchema, { name, closeInbox: true }));
      return this.#taken.get(name)!.map((taken) => new Received(taken));
    });
  }

  /** Resolves once the receive is saved, with a signal or with its timeout. */
  async #takeNext(call: Call, request: Suspend, timer: Suspend | undefined): Promise<void> {
    const { waits } = this.run;
    const { contest } = waits;
    const { signal, signals } = request;
    const wanted = { name: call.name, signal, signals, timeout: timer?.sleepName };
    waits.leaveOrder(call);
    for (let orNone = false; ;) {
      contest.join(call, { request, timer });
      if ((await contest.turn(call)) || orNone)
        await this.#try(call, create(ReceiveSchema, { ...wanted, orNone }));
      else if (!call.lost) await this.run.prepare(call, call.name);
      if (this.#taken.has(call.name)) return;
      if (call.lost) {
        contest.leave(call);
        await waits.whileLost(call, request);
      } else {
        contest.giveBack(call);
        orNone = !(await waits.wait(call, request, { manual: true, timer })).ready;
      }
    }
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

function waitFor(name: string, given: string | readonly string[]): Suspend {
  const all = [given].flat().map(checkName);
  if (all.length === 0 || all.length > MAX_SIGNALS)
    throw new Fail("INVALID_STEP", `${quote(name)} has ${all.length} signals: pass 1 to ${MAX_SIGNALS}`);
  const signals = [...new Set(all)];
  return create(SuspendSchema, signals.length > 1 ? { signals } : { signal: signals[0] });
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
