import { fateUnknown, fromCall, NotAllEnqueued, type NoVerdict } from "../errors.js";
import type { EnqueueTask } from "../gen/reparto/v1/task_pb.js";
import { Batcher, split } from "./batcher.js";
import { isStoreFailure, isTemporary, type Caller, type Policy } from "./caller.js";
import type { Contents } from "./contents.js";
import type { Graph } from "./graphs.js";
import { takesFirst } from "./keep-first.js";
import { Storing } from "./storing.js";

/** Stores tasks: one, a graph, or many that don't depend on each other's success. */
export class Enqueuer {
  readonly storing = new Storing();
  readonly #batcher: Batcher;

  constructor(
    private readonly caller: Caller,
    private readonly contents: Contents,
  ) {
    this.#batcher = new Batcher(caller);
  }

  one(task: EnqueueTask, payload: Uint8Array | Blob, signal?: AbortSignal): Promise<void> {
    const store = async () => {
      await this.contents.attach(task, payload, signal);
      const policy = policyOf(task.taskId, signal);
      try {
        await this.caller.repeat(policy, () => this.#batcher.add(task, policy));
      } catch (error) {
        if (!takesFirst(task, error)) throw error;
      }
    };
    return task.freshId && !task.after ? store() : this.storing.inOrder(task, signal, store);
  }

  /** Returns the ID of the last task. Rejects with the first refusal. */
  async graph(graph: Graph, signal?: AbortSignal): Promise<string> {
    const { caller } = this;
    const { taskId } = graph.at(-1)!.task;
    for (const part of await this.#parts(graph, signal)) {
      const policy = policyOf(taskId, signal);
      await caller.repeat(policy, async () => {
        const refusal = (await this.#batcher.addTogether(part, policy)).find((error) => error);
        if (refusal) throw refusal;
      });
    }
    return taskId;
  }

  /** Returns the IDs. A refusal does not affect the other tasks. */
  async all(tasks: Graph, signal?: AbortSignal): Promise<string[]> {
    const errors = new Map<EnqueueTask, NoVerdict>();
    let unreachable: NoVerdict | undefined;
    for (const part of await this.#parts(tasks, signal)) {
      // Each further part would wait as long for a balancer.
      if (unreachable) for (const task of part) errors.set(task, fromCall(unreachable, task.taskId));
      else unreachable = await this.#store(part, errors, signal);
    }
    for (const [task, error] of errors) if (takesFirst(task, error)) errors.delete(task);
    const ids = tasks.map(({ task }) => task.taskId);
    if (errors.size === 0) return ids;
    const inOrder = tasks.map(({ task }) => errors.get(task));
    throw new NotAllEnqueued(ids, inOrder);
  }

  /** Adds the errors of a part. If it gives up, it returns the error for tasks that are not sent. */
  async #store(part: EnqueueTask[], errors: Map<EnqueueTask, NoVerdict>, signal?: AbortSignal) {
    const policy = policyOf(part[0]!.taskId, signal);
    let open = part;
    try {
      await this.caller.repeat(policy, async () => {
        const answers = await this.#batcher.addTogether(open, policy);
        const passing = answers.find((error) => error && (isTemporary(error) || isStoreFailure(error)));
        // A refusal may be the consequence of a passing one, so it is sent again too.
        const refused = open.filter((_, i) => answers[i]);
        if (!passing)
          open.forEach((task, i) => answers[i] && errors.set(task, fromCall(answers[i], task.taskId)));
        open = refused;
        if (passing) throw passing;
      });
      return undefined;
    } catch (thrown) {
      this.caller.throwIfEnded(signal);
      const error = fromCall(thrown);
      const unknown = error.reason === "FATE_UNKNOWN";
      const cause = (unknown && (error.cause as NoVerdict)) || error;
      for (const task of open)
        errors.set(task, unknown ? fateUnknown(cause, task.taskId) : fromCall(error, task.taskId));
      return unknown ? this.caller.unreachable(cause, "") : error;
    }
  }

  async #parts(graph: Graph, signal?: AbortSignal): Promise<EnqueueTask[][]> {
    for (const { task, payload } of graph) {
      await this.storing.before(task, signal);
      await this.contents.attach(task, payload, signal);
    }
    return split(graph.map(({ task }) => task));
  }
}

function policyOf(taskId: string, signal?: AbortSignal): Policy {
  return { taskId, signal, creates: "repeatable", durable: true };
}
