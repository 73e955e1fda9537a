// Builds chains and joins from the option `after`.

import { quote } from "../check.js";
import { EMPTY, type Data, type TypedFunction } from "../content.js";
import type { EnqueueTask } from "../gen/reparto/v1/task_pb.js";
import { newId } from "../ids.js";
import { marked } from "../json-string.js";
import type { Logger } from "../log.js";
import { afterOf, enqueueTask, MAX_DEPENDENCIES, payloadOf } from "./convert.js";
import { checkNames } from "./names.js";
import type { After, EnqueueOptions } from "./options.js";

type Fn<Read, In> = string | TypedFunction<Read, unknown, In>;

/** A task of `enqueueAll`, `chain` or `mapJoin`, with the options of `enqueue`. */
export interface StepOptions<Read = Data, In = Read> extends Omit<EnqueueOptions, "signal"> {
  /** The name or the definition of the task's function. */
  function: Fn<Read, In>;
  /** The payload. In a chain, a step without it gets the result of the step before. */
  input?: NoInfer<In>;
}

/** A function alone, or with its input and options. */
export type Step<Read = Data, In = Read> = Fn<Read, In> | StepOptions<Read, In>;

/** Tasks with their payloads, each after its dependencies. */
export type Graph = { task: EnqueueTask; payload: Uint8Array | Blob }[];

export function chain(given: readonly Step<unknown>[], id?: string, logger?: Logger): Graph {
  if (!Array.isArray(given) || given.length === 0)
    throw new TypeError(`invalid steps ${quote(given)}: pass an array with at least one`);
  const steps = given.map(optionsOf);
  const last = lastId(steps.at(-1)!, id);
  const graph: Graph = [];
  for (const [i, step] of steps.entries()) {
    const before = graph.at(-1)?.task.taskId;
    if (before && step.after !== undefined)
      throw new TypeError(`step ${i + 1} has an after: leave it out, or use enqueue`);
    const after = before ? { ids: [before], pipe: step.input === undefined } : step.after;
    graph.push(
      node({ ...step, after, id: i === steps.length - 1 ? last : step.id || `${last}.${i + 1}` }, logger),
    );
  }
  return graph;
}

export function mapJoin(
  each: Step<unknown>,
  items: Iterable<unknown>,
  join: Step<unknown>,
  id?: string,
): Graph {
  const [first, second] = [optionsOf(each), optionsOf(join)];
  if (typeof items !== "object" || items instanceof Uint8Array || !items?.[Symbol.iterator])
    throw new TypeError(`invalid items ${quote(items)}: pass an array of inputs`);
  if (first.input !== undefined || first.id)
    throw new TypeError("the step for each item has an input or an id of its own: leave them out");
  const last = lastId(second, id);
  const further: Required<After> = afterOf(second.after);
  const graph: Graph = [];
  for (const input of items) {
    if (graph.length + further.ids.length >= MAX_DEPENDENCIES)
      throw new RangeError(
        `the join would wait for more than ${MAX_DEPENDENCIES} tasks: join groups of them, and then the groups`,
      );
    const { task } = node({ ...first, id: `${last}.${graph.length + 1}` });
    const payload = payloadOf(first.function, input);
    graph.push({ task: marked(task, first.function, payload), payload });
  }
  const ids = [...graph.map(({ task }) => task.taskId), ...further.ids];
  return [...graph, node({ ...second, id: last, after: { ...further, ids } })];
}

/** Returns the tasks of `enqueueAll`. */
export function independent(steps: Iterable<Step<unknown>>, logger: Logger): Graph {
  if (typeof steps !== "object" || !steps?.[Symbol.iterator])
    throw new TypeError(`invalid tasks ${quote(steps)}: pass an array such as [{ function, input }]`);
  return Array.from(steps, (step) => node(optionsOf(step), logger));
}

function optionsOf(step: Step<unknown>): StepOptions<unknown> {
  if (typeof step !== "object" || !step || !("function" in step)) return { function: step };
  checkNames.step(step);
  return step;
}

function lastId(last: StepOptions<unknown>, id: string | undefined): string {
  if (id && last.id && id !== last.id)
    throw new TypeError(`the last step has the id ${quote(last.id)}, not ${quote(id)}: pass only one`);
  return id || last.id || newId();
}

function node({ function: fn, input, ...options }: StepOptions<unknown>, logger?: Logger): Graph[number] {
  const task = enqueueTask(fn, options, logger);
  const payload = input === undefined ? EMPTY : payloadOf(fn, input);
  return { task: marked(task, fn, payload), payload };
}
