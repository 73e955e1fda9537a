// What `Admin` reports about functions and workers. Durations are milliseconds.

import { create } from "@bufbuild/protobuf";
import { durationMs, type Duration } from "@bufbuild/protobuf/wkt";
import {
  FunctionSchema,
  type Function as WireFunction,
  type Running,
  type Worker,
} from "../gen/reparto/v1/admin_pb.js";

/** A function with the size of its queue. */
export interface FunctionInfo {
  name: string;
  /** Tasks that are due, and wait for a worker. */
  queued: number;
  /** Those of `queued` that a rate limit or a concurrency limit holds back. */
  limited: number;
  /** Tasks that wait for something else, such as a delay or a retry's backoff. */
  scheduled: number;
  /** Tasks that a worker holds. */
  running: number;
  /** The longest wait of a queued task, in milliseconds; 0 if none is queued. */
  oldestAge: number;
  paused: boolean;
  /** Connected workers that offer the function, including those that shut down. */
  workers: number;
  /** The free slots of those workers, which their other functions use too. */
  freeSlots: number;
  /** The mean of the last minute. */
  submittedPerSecond: number;
  /** The mean of the last minute. */
  finishedPerSecond: number;
  /** This counter and those below restart with the balancer, and when the function has neither a worker nor a task. */
  submitted: number;
  succeeded: number;
  failed: number;
  cancelled: number;
  expired: number;
  /** Attempts after a task's first. */
  retried: number;
}

/** A task that a worker holds. */
export interface RunningTask {
  id: string;
  function: string;
  /** Counts from 1. */
  attempt: number;
  /** In milliseconds. */
  runningFor: number;
}

/** A worker's connection to one balancer. */
export interface WorkerInfo {
  id: string;
  functions: string[];
  slots: number;
  labels: Record<string, string>;
  build: string;
  /** Where the worker connects from. */
  address: string;
  /** In a cluster, the balancer that the worker is connected to. */
  node: string;
  freeSlots: number;
  /** Slots whose handlers have not returned a second after their cancellation. */
  stuckSlots: number;
  /** The worker shuts down, and gets no more tasks. */
  draining: boolean;
  /** The worker takes no tasks for now, as while its HTTP server is not ready. */
  paused: boolean;
  /** In milliseconds. */
  connectedFor: number;
  /** Milliseconds since the worker's last message or heartbeat. */
  lastHeardAgo: number;
  /** Outcomes since the worker connected. */
  tasksDone: number;
  /** Attempts that the worker has failed, and timeouts that count against it. */
  tasksFailed?: number;
  /** The functions of which the worker keeps failing tasks, while other workers succeed. */
  failingFunctions?: string[];
  /** Slots that get no task of some function for up to 10 s after an error. */
  heldSlots?: number;
  /** At most 100 of the worker's tasks, oldest first. */
  running: RunningTask[];
}

export function unusedFunction(name: string): FunctionInfo {
  return functionInfo(create(FunctionSchema, { name }));
}

export function functionInfo(wire: WireFunction): FunctionInfo {
  return {
    name: wire.name,
    queued: Number(wire.queued),
    limited: Number(wire.limited),
    scheduled: Number(wire.scheduled),
    running: Number(wire.running),
    oldestAge: msOf(wire.oldestAge),
    paused: wire.paused,
    workers: wire.workers,
    freeSlots: wire.freeSlots,
    submittedPerSecond: wire.submittedPerSecond,
    finishedPerSecond: wire.finishedPerSecond,
    submitted: Number(wire.submitted),
    succeeded: Number(wire.succeeded),
    failed: Number(wire.failed),
    cancelled: Number(wire.cancelled),
    expired: Number(wire.expired),
    retried: Number(wire.retried),
  };
}

export function workerInfo(wire: Worker): WorkerInfo {
  return {
    id: wire.workerId,
    functions: wire.functions,
    slots: wire.slots,
    labels: wire.labels,
    build: wire.build,
    address: wire.address,
    node: wire.node,
    freeSlots: wire.freeSlots,
    stuckSlots: wire.stuckSlots,
    draining: wire.draining,
    paused: wire.paused,
    connectedFor: msOf(wire.connectedFor),
    lastHeardAgo: msOf(wire.lastHeardAgo),
    tasksDone: Number(wire.tasksDone),
    tasksFailed: Number(wire.tasksFailed),
    failingFunctions: wire.failingFunctions,
    heldSlots: wire.heldSlots,
    running: wire.running.map(runningTask),
  };
}

function runningTask(wire: Running): RunningTask {
  return {
    id: wire.taskId,
    function: wire.function,
    attempt: wire.attempt,
    runningFor: msOf(wire.runningFor),
  };
}

function msOf(duration: Duration | undefined): number {
  return duration ? durationMs(duration) : 0;
}
