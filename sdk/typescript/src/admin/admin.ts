import { Code, createClient, type CallOptions as Call, type Client as Service } from "@connectrpc/connect";
import type { Caller } from "../client/caller.js";
import { Client } from "../client/client.js";
import type { CallOptions } from "../client/options.js";
import { NoVerdict } from "../errors.js";
import { flag } from "../flag.js";
import { AdminService, type Coverage } from "../gen/reparto/v1/admin_pb.js";
import { nameOf, type Fn } from "../limits/limits.js";
import { onlyNames } from "../names.js";
import { functionInfo, unusedFunction, workerInfo, type FunctionInfo, type WorkerInfo } from "./info.js";

export interface AdminReadOptions extends CallOptions {
  /** Leaves out the balancers of a cluster that don't answer. By default, the call rejects with STORE_UNAVAILABLE. */
  partial?: boolean;
}

export interface WorkersOptions extends AdminReadOptions {
  /** Only the workers that offer this function. */
  function?: Fn;
}

interface PageRequest {
  pageSize: number;
  pageToken: string;
  cluster: boolean;
}

/**
 * Reads queue sizes and workers, and pauses functions, at all balancers that share a store. Reading needs the
 * right to observe, and pausing the right to administer. Calls reject like those of the client.
 *
 * ```ts
 * const { queued, workers } = await new Admin(client).function("mail.send");
 * ```
 */
export class Admin {
  readonly #caller: Caller;
  readonly #service: Service<typeof AdminService>;

  constructor(client: Client) {
    this.#caller = Client.callerOf(client);
    this.#service = createClient(AdminService, this.#caller.transport);
  }

  /** Returns the functions that are in use with their counts, ordered by name. */
  async functions(options: AdminReadOptions = {}): Promise<FunctionInfo[]> {
    onlyNames<AdminReadOptions>("functions", { signal: true, partial: true })(options);
    const pages = await this.#read(options, (request, call) => this.#service.listFunctions(request, call));
    return pages.flatMap((page) => page.functions.map(functionInfo));
  }

  /** Returns one entry of `functions`, or counts of zero if the function is not in use. */
  async function(fn: Fn, options: AdminReadOptions = {}): Promise<FunctionInfo> {
    const name = nameOf(fn);
    const functions = await this.functions(options);
    return functions.find((each) => each.name === name) ?? unusedFunction(name);
  }

  /** Returns the connected workers, ordered by ID. A worker has an entry for each balancer that it is connected to. */
  async workers(options: WorkersOptions = {}): Promise<WorkerInfo[]> {
    onlyNames<WorkersOptions>("workers", { signal: true, partial: true, function: true })(options);
    const name = options.function === undefined ? "" : nameOf(options.function);
    const pages = await this.#read(options, (request, call) =>
      this.#service.listWorkers({ ...request, function: name }, call),
    );
    return pages.flatMap((page) => page.workers.map(workerInfo));
  }

  /**
   * Stops giving a function's tasks to workers, and reports whether it was paused already. The balancer still
   * accepts new tasks, and workers finish the tasks that they hold.
   */
  pause(fn: Fn, options: CallOptions = {}): Promise<boolean> {
    return this.#change("pause", fn, options);
  }

  /** Ends the pause of a function, and reports whether there was one. */
  resume(fn: Fn, options: CallOptions = {}): Promise<boolean> {
    return this.#change("resume", fn, options);
  }

  async #change(verb: "pause" | "resume", fn: Fn, options: CallOptions): Promise<boolean> {
    onlyNames<CallOptions>(verb, { signal: true })(options);
    const request = { function: nameOf(fn) };
    // A second copy of the request could arrive late, and undo the caller's next call.
    return this.#caller.call({ signal: options.signal, single: true }, async (call) => {
      const { wasPaused } = await this.#service[`${verb}Function`](request, call);
      return wasPaused;
    });
  }

  async #read<Page extends { nextPageToken: string; coverage?: Coverage }>(
    options: AdminReadOptions,
    list: (request: PageRequest, call: Call) => Promise<Page>,
  ): Promise<Page[]> {
    const partial = flag("partial", options.partial);
    const request = { pageSize: 1000, pageToken: "", cluster: true };
    const pages: Page[] = [];
    do {
      const page = await this.#caller.call({ signal: options.signal }, (call) => list(request, call));
      if (page.coverage && !partial) requireWholeCluster(page.coverage);
      pages.push(page);
      request.pageToken = page.nextPageToken;
    } while (request.pageToken);
    return pages;
  }
}

/** Throws if a page lacks a balancer, whose queues would then look empty. */
function requireWholeCluster({ node, cutOff, silentNodes, outdatedNodes }: Coverage): void {
  const absent = [...silentNodes, ...outdatedNodes];
  if (!cutOff && absent.length === 0) return;
  const cause = cutOff
    ? `the balancer ${node} has lost the shared store`
    : `no answer from the balancers ${absent.join(", ")}`;
  const message = `${cause}: try again, or pass partial: true to accept an incomplete answer`;
  throw new NoVerdict(Code.Unavailable, "STORE_UNAVAILABLE", message);
}
