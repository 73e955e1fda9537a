// Generates handlers from the idioms of JavaScript, and judges their runs.

import { createHash } from "node:crypto";
import { Retry } from "../src/worker/fail.js";
import type { Task } from "../src/worker/handler.js";
import type { TaskContext, TryOptions } from "../src/worker/steps/api.js";
import { ChildFailed, Suspended, WaitTimeout } from "../src/worker/steps/errors.js";
import { SimulatedRun, type Point } from "./simulated-run.js";
import { pause } from "./virtual-time.js";

const LEAVES = ["step", "step", "step", "step", "call", "start", "any child", "sleep", "again", "checkpoint"];
const TIMED_LEAVES = [
  "tries",
  "tries",
  "timed",
  "timed call",
  "receive",
  "receive",
  "either signal",
  "first wait",
  "clean-up",
];
const BRANCHES = ["try", "try", "try", "finally", "rethrow", "nest", "sequence", "for await", "all", "race"];
const RARE_BRANCHES = ["race", "any", "allSettled", "limiter", "later"];

interface Node {
  kind: string;
  id: string;
  parts: Node[];
  /** An ordinary await before it. */
  gapMs: number;
  /** How many of its first runs fail. */
  failures: number;
  /** Which of `ERRORS` it throws. */
  error: number;
}

/** Which way each `try` or race has gone, by its ID. */
type Decisions = Record<string, string>;

class Declined extends Error {
  readonly code = "DECLINED";
}

/** A replay has only a stand-in for it. */
class Undeclared extends Error {}

const ERRORS = [
  () => new Undeclared("unknown"),
  () => new Retry("down", { after: 1 }),
  () => new Declined("no"),
  () => new TypeError("fetch failed", { cause: Object.assign(new Error("reset"), { code: "ECONNRESET" }) }),
  () => new DOMException("too slow", "TimeoutError"),
  () => "a string",
  () => ({ status: 503 }),
];

/** What a handler's `catch` can tell about an error. */
function nameOf(error: unknown): string {
  if (error instanceof AggregateError) return "several";
  if (error instanceof Declined || error instanceof ChildFailed) return error.constructor.name;
  if (!(error instanceof Error)) return JSON.stringify(error);
  return `${error.name} ${error.message} ${(error.cause as { code?: string })?.code}`;
}

function unlessTimeout(error: unknown): undefined {
  if (!(error instanceof WaitTimeout)) throw error;
}

export function randomOf(seed: number): (below: number) => number {
  let state = createHash("sha256").update(`${seed}`).digest().readUInt32BE();
  return (below) => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return Math.floor((state / 2 ** 32) * below);
  };
}

function generate(seed: number): Node {
  const random = randomOf(seed);
  const pick = <T>(items: T[]) => items[random(items.length)]!;
  let count = 0;
  const node = (kind: string, parts: Node[]): Node => ({
    kind,
    id: `n${count++}`,
    parts,
    gapMs: pick([0, 0, 0, 0, 0, 0, 3, 20]),
    failures: pick([0, 0, 0, 0, 0, 0, 1, 1, 1, 2, Infinity]),
    error: random(ERRORS.length),
  });
  const tree = (depth: number): Node => {
    if (depth === 0 || random(4) === 0) return node(pick(random(3) ? LEAVES : TIMED_LEAVES), []);
    const parts = Array.from({ length: 2 + random(2) }, () => tree(depth - 1));
    return node(pick([...BRANCHES, ...RARE_BRANCHES]), parts);
  };
  const first = node(pick(["approval", "timeout", "step", "step"]), []);
  return node("sequence", [first, tree(3), tree(2), node("close", []), node("step", [])]);
}

export const MODES = ["waits", "after saves", "everywhere"] as const;

export interface Verdict {
  fault?: string;
  /** The number of times that an effect rested on a decision which an earlier attempt had acted on. */
  judged: number;
}

/** Runs the handler of a seed. `mode` says where it is interrupted, besides its own waits. */
export function judge(seed: number, mode: (typeof MODES)[number]): Promise<Verdict> {
  return new Trial(seed, mode).run();
}

class Trial {
  readonly #verdict: Verdict = { judged: 0 };
  readonly #random: (below: number) => number;
  readonly #simulation: SimulatedRun;
  readonly #acted = new Map<string, { choice: string; pass: number }>();
  readonly #runs = new Map<string, number>();
  readonly #killed = new Set<string>();
  /** The steps whose functions have returned in an attempt that was not killed afterwards. */
  readonly #finished = new Set<string>();
  /** The steps whose functions run, with the signals of their attempts. */
  readonly #running = new Map<string, AbortSignal>();
  /** The receive that has got each signal, by its number. */
  readonly #received = new Map<number, string>();

  constructor(
    seed: number,
    private readonly mode: (typeof MODES)[number],
  ) {
    const program = generate(seed);
    this.#random = randomOf(~seed);
    const handler = (task: Task, context: TaskContext) => {
      // Each fourth program first has a life that ends after one of its parts.
      const life =
        seed % 4 === 0 && task.size === 0
          ? this.#perform(program.parts[2]!, {}, context).then(() => context.beginAgain("second"))
          : this.#perform(program, {}, context);
      return life.then(JSON.stringify);
    };
    this.#simulation = new SimulatedRun(handler, {
      errors: [Declined],
      retryOn: () => true,
      maxAttempts: 4,
      signalMs: [10, 400, 3000][seed % 3],
      latency: () => this.#random(3),
      outage: () => 500 * this.#random(2),
      onBeginAgain: ({ undelivered }) => this.#endLife(undelivered),
      kills: (point, what) => this.#kills(point, what),
      onChild: (name, payload) => {
        const { seen, fails } = JSON.parse(payload) as { seen: Decisions; fails: boolean };
        this.#rely(seen);
        return { ms: name.endsWith("ask") ? Infinity : this.#random(60), fails };
      },
    });
  }

  async run(): Promise<Verdict> {
    const end = await this.#simulation.run().catch(String);
    if (end.startsWith("{")) this.#rely(JSON.parse(end) as Decisions);
    else if (!/^failed: (HANDLER_ERROR|DEPENDENCY_FAILED)$/.test(end)) this.#verdict.fault ??= `end: ${end}`;
    const raced = this.#simulation.takenBy.flatMap((name) => /^(.*) [ab]$/.exec(name)?.[1] ?? []);
    if (new Set(raced).size < raced.length) this.#verdict.fault ??= "the loser of a race has taken a signal";
    return this.#verdict;
  }

  /** Notes that a call has got signals, and returns that decision. */
  #got(id: string, numbers: number[], seen: Decisions): Decisions {
    const before = Object.values(seen).flatMap(
      (choice) => /^signals (.+)/.exec(choice)?.[1]!.split(",") ?? [],
    );
    for (const number of numbers) {
      if ((this.#received.get(number) ?? id) !== id) this.#verdict.fault ??= `signal ${number} came twice`;
      if (before.some((each) => Number(each) >= number)) this.#verdict.fault ??= `signal ${number} came late`;
      this.#received.set(number, id);
    }
    return { [id]: `signals ${numbers}` };
  }

  #endLife(undelivered: string[]): void {
    const { takenBy } = this.#simulation;
    for (const [number, name] of takenBy.entries())
      if (!this.#received.has(number) && !undelivered.includes(name))
        this.#verdict.fault ??= `signal ${number} is lost`;
    for (const [id, signal] of this.#running) if (!signal.aborted) this.#verdict.fault ??= `running: ${id}`;
    for (const each of [this.#acted, this.#finished, this.#received, this.#killed]) each.clear();
  }

  /** Checks the winner among sleeps and children, and returns it. */
  #first(winner: string, names: string[]): string {
    const endOf = (name: string) => this.#simulation.endOfName(name);
    if (names.some((name) => endOf(name) < endOf(winner))) this.#verdict.fault ??= `${winner} was not first`;
    return winner;
  }

  /** Kills the attempt once at each point of the mode. */
  #kills(point: Point, what: string): boolean {
    if (this.mode === "waits" || (this.mode === "after saves" && point !== "after a save")) return false;
    if (this.#killed.has(`${point} ${what}`) || this.#killed.size > 300) return false;
    this.#killed.add(`${point} ${what}`);
    this.#finished.clear();
    return true;
  }

  #rely(decisions: Decisions): void {
    const pass = this.#simulation.passes;
    for (const [id, choice] of Object.entries(decisions)) {
      const earlier = this.#acted.get(id);
      if (!earlier) this.#acted.set(id, { choice, pass });
      else if (earlier.choice !== choice)
        this.#verdict.fault ??= `decision: ${id}: ${earlier.choice}, ${choice}`;
      else if (earlier.pass < pass) this.#verdict.judged++;
    }
  }

  #step(
    { id, failures, error }: Node,
    seen: Decisions,
    { step, signal, stepKey }: TaskContext,
    ms = 40,
    options?: TryOptions,
  ) {
    const action = async () => {
      this.#rely(seen);
      if (this.#simulation.steps.has(id) || this.#finished.has(id)) this.#verdict.fault ??= `repeat: ${id}`;
      const run = (this.#runs.get(id) ?? 0) + 1;
      this.#runs.set(id, run);
      this.#running.set(id, signal);
      await pause(this.#random(ms));
      this.#running.delete(id);
      if (stepKey() !== createHash("sha256").update(`seed${id}`).digest("hex").slice(0, 32))
        this.#verdict.fault ??= `key: ${id}`;
      if (run <= failures) throw ERRORS[error]!();
      if (!signal.aborted) this.#finished.add(id);
    };
    return options ? step(id, action, options) : step(id, action);
  }

  /** Returns the decisions on which the code after the node rests. */
  async #perform(node: Node, seen: Decisions, context: TaskContext): Promise<Decisions> {
    if (node.gapMs) await pause(node.gapMs);
    const made = node.parts.length > 0 ? this.#branch(node, seen, context) : this.#leaf(node, seen, context);
    return { ...seen, ...(await made) };
  }

  async #leaf(node: Node, seen: Decisions, context: TaskContext): Promise<Decisions | void> {
    const { id } = node;
    const payload = JSON.stringify({ id, seen, fails: node.failures === Infinity });
    switch (node.kind) {
      case "step":
        return this.#step(node, seen, context);
      case "sleep":
        return context.sleep(id, this.#random(60));
      case "checkpoint":
        return context.checkpoint(id, 1);
      case "call":
        return void (await context.call(id, "child", payload));
      case "start":
        return void (await context.waitAll(await context.startAll(id, "child", [payload, payload])));
      case "any child": {
        const children = await context.startAll(id, "child", [payload, payload]);
        return { [id]: this.#first((await context.waitAny(id, children)).name, [`${id}/0`, `${id}/1`]) };
      }
      case "first wait": {
        const [long, child, short] = [`${id} long`, `${id} child`, `${id} short`];
        const winner = await Promise.race([
          context.sleep(long, 50).then(() => long),
          context.call(child, "child", payload).then(() => child),
          context.sleep(short, 30).then(() => short),
        ]);
        await this.#step({ ...node, failures: 0 }, { ...seen, [id]: winner }, context);
        return { [id]: this.#first(winner, [long, child, short]) };
      }
      case "tries":
        return this.#step(node, seen, context, 40, { attempts: 3, backoff: node.error % 2 ? 10 : 1500 });
      case "clean-up":
        return context.onAbort(id, "child", payload);
      case "timed":
      case "timed call": {
        const child = node.kind === "timed" ? await context.start(id, "child", payload) : undefined;
        const options = { timeout: 10 + 3 * node.error };
        for (let i = 0; i < 2; i++) {
          const wait = child?.result(options) ?? context.call(id, "child", payload, options);
          if (await wait.catch(unlessTimeout)) return { [id]: `wait ${i}`, [`${id} wait ${i}`]: "result" };
          await this.#step(
            { ...node, id: `${id} remind ${i}` },
            { ...seen, [`${id} wait ${i}`]: "timeout" },
            context,
          );
        }
        return { [id]: "given up" };
      }
      case "receive": {
        const signal = await context
          .receive(id, node.error < 3 ? "m" : ["other", "m"], { timeout: node.error % 2 ? 30 : "1h" })
          .catch(unlessTimeout);
        return this.#got(id, signal ? [Number(signal.text())] : [], seen);
      }
      case "either signal": {
        const signal = await Promise.race([context.receive(`${id} a`, "m"), context.receive(`${id} b`, "m")]);
        return this.#got(id, [Number(signal.text())], seen);
      }
      case "close":
        return this.#got(
          id,
          (await context.closeInbox(id)).map((signal) => Number(signal.text())),
          seen,
        );
      case "again":
        for (let i = 0; ; i++) {
          try {
            await this.#step(node, seen, context);
            return { [id]: `try ${i}` };
          } catch (error) {
            if (error instanceof Suspended || i === 2) throw error;
            await (node.error % 2 ? context.sleep(`${id}/${i}`, 10) : pause(10));
          }
        }
      case "timeout": {
        const work = this.#step({ ...node, failures: 0 }, seen, context, 4000).then(() => "work");
        const made = { [id]: await Promise.race([work, pause(2000).then(() => "timer")]) };
        await this.#step({ ...node, id: `${id} then` }, made, context);
        return made;
      }
      default: {
        // Only the mail brings the answer.
        const ask = await context.start(`${id} ask`, "approve", payload, { manual: true });
        const mail = async () => {
          await pause(300);
          await this.#step(node, seen, context);
          this.#simulation.children.set(ask.name, { endsAt: 0 });
        };
        await Promise.all([mail(), ask.result()]).finally(() => pause(5));
      }
    }
  }

  async #branch(node: Node, seen: Decisions, context: TaskContext): Promise<Decisions> {
    const { id, parts } = node;
    const [first, second] = parts as [Node, Node];
    const perform = (part: Node, more: Decisions = {}) => this.#perform(part, { ...seen, ...more }, context);
    const tagged = () => parts.map(async (part, i) => ({ ...(await perform(part)), [id]: `winner ${i}` }));
    const join = (all: Decisions[]) => Object.assign({}, ...all) as Decisions;
    const caught = (error: unknown) => {
      if (context.suspended || error instanceof Suspended) throw error;
      return nameOf(error);
    };
    switch (node.kind) {
      case "try":
        return perform(first).then(
          (made) => ({ ...made, [id]: "ok" }),
          (error: unknown) => perform(second, { [id]: caught(error) }),
        );
      case "rethrow":
        try {
          return await perform(first);
        } catch (error) {
          await perform(second, { [id]: caught(error) });
          throw error;
        }
      case "finally":
        try {
          return await perform(first);
        } finally {
          await perform(second);
        }
      case "nest":
        return context.step(id, () => perform(first));
      case "all":
        return join(await Promise.all(parts.map((part) => perform(part))));
      case "race":
        return Promise.race(tagged());
      case "any":
        return Promise.any(tagged());
      case "allSettled": {
        const results = await Promise.allSettled(parts.map((part) => perform(part)));
        const states = results.map((result) =>
          result.status === "fulfilled" ? "ok" : caught(result.reason),
        );
        return { [id]: states.join() };
      }
      case "limiter": {
        const queue = parts.values();
        const lane = async (made: Decisions = {}) => {
          for (const part of queue) Object.assign(made, await perform(part));
          return made;
        };
        return join(await Promise.all([lane(), lane()]));
      }
      case "later": {
        const early = perform(first);
        early.catch(() => {});
        return join([await perform(second), await early]);
      }
      case "for await": {
        async function* each() {
          for (const part of parts) yield perform(part);
        }
        const made: Decisions[] = [];
        for await (const decisions of each()) made.push(decisions);
        return join(made);
      }
      default: {
        let made: Decisions = {};
        for (const part of parts) made = await perform(part, made);
        return made;
      }
    }
  }
}
