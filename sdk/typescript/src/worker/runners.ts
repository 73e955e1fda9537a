import dns from "node:dns";
import { abortable, pause } from "../abort.js";
import { messageOf } from "../causes.js";
import { identify, same, type Identity } from "./identity.js";
import type { Settings } from "./options.js";
import type { Runner } from "./runner.js";

/** The usual time between two lookups. */
const INTERVAL_MS = 5000;
/** That time while there is no balancer, or one is missing. */
const HURRIED_MS = 1000;
/** How long a balancer that is gone may take to get a new address. */
const PATIENCE_MS = 60_000;

/** Returns the addresses of IPv4, or those of IPv6 if there are none. A balancer may have one of each. */
function addressesOf(host: string): Promise<string[]> {
  return new Promise((resolve, reject) =>
    dns.lookup(host, { all: true }, (error, found) => {
      if (error) return reject(error);
      const v4 = found.filter(({ family }) => family === 4);
      resolve((v4.length > 0 ? v4 : found).map(({ address }) => address));
    }),
  );
}

interface Member {
  runner: Runner;
  address: string;
  /** Absent before the first session. */
  balancer?: Identity;
  inSession?: boolean;
  goneSince?: number;
  /** The balancer is gone, and the runner is stopping. */
  dropped?: boolean;
}

/**
 * Like a Runner, with one of these for each balancer of a name. If one ends by itself, all do.
 *
 * An address that the name has lost is served until its connection breaks, since a balancer that stops may
 * leave the name before its tasks have ended. If it restarts at another address, its runner follows it, even
 * while the worker stops.
 */
export class Runners {
  #members: Member[] = [];
  #listed: string[] = [];
  /** New addresses that have not answered yet. */
  #silent: string[] = [];
  /** Addresses whose runners have ended with the worker. */
  readonly #left: string[] = [];
  readonly #ended = new AbortController();
  readonly #errors: unknown[] = [];
  #stopping = false;
  #proven = false;

  constructor(
    private readonly settings: Settings,
    private readonly runnerFor: (settings: Settings, proven: boolean) => Runner,
  ) {}

  async run(): Promise<void> {
    const { endpoint, logger } = this.settings;
    const host = new URL(endpoint.url).hostname.replace(/^\[|\]$/g, "");
    const ended = this.#ended.signal;
    for (let failing = false, due = 0; !ended.aborted; await pause(HURRIED_MS, ended)) {
      if (this.#members.length > 0 && this.#missing().length === 0 && performance.now() < due) continue;
      due = performance.now() + INTERVAL_MS;
      const found = await abortable(addressesOf(host), ended).catch((error) => {
        if (!failing && !this.#stopping) logger.warn(`look up ${host}: ${messageOf(error)}; trying again`);
      });
      failing = !found;
      if (found) await this.#update([...new Set(found)]);
    }
    if (this.#errors.length > 0) throw this.#errors[0];
  }

  drain(hint = ""): void {
    this.#stopping = true;
    for (const { runner } of this.#members) runner.drain(hint);
    if (this.#members.length === 0) this.#ended.abort();
  }

  async #update(found: string[]): Promise<void> {
    this.#listed = found;
    this.#proven ||= this.#members.some(({ runner }) => runner.connected);
    const known = [...this.#left, ...this.#members.map(({ address }) => address)];
    const met = await Promise.all(
      found.map(async (address) => known.includes(address) || this.#meet(address)),
    );
    this.#silent = found.filter((_, i) => !met[i]);
    const now = performance.now();
    for (const member of this.#members) {
      // A pod has its address long before it has pulled its image and read its store.
      if (!this.#gone(member) || this.#silent.length > 0) member.goneSince = undefined;
      else if (member.runner.held === 0 || now - (member.goneSince ??= now) > PATIENCE_MS) {
        member.dropped = true;
        member.runner.drain();
      }
    }
  }

  /** Gives a new address the runner of the balancer that has moved there, or a new one. False: no answer. */
  async #meet(address: string): Promise<boolean> {
    const { endpoint, logger } = this.settings;
    if (this.#missing().length > 0) {
      try {
        if (this.#handOver(address, await identify({ ...endpoint, address }, this.#ended.signal)))
          return true;
      } catch (error) {
        if (!this.#silent.includes(address)) logger.warn(`no connection to ${address}: ${messageOf(error)}`);
        return false;
      }
    }
    if (!this.#stopping) this.#add(address);
    return true;
  }

  /** Runs a session of a member, unless the balancer at its address is that of another. */
  async #session(member: Member, work: () => Promise<void>, signal: AbortSignal): Promise<void> {
    const { address } = member;
    const found = await identify({ ...this.settings.endpoint, address }, signal);
    signal.throwIfAborted();
    if (!same(member.balancer, found) && (this.#gone(member) || this.#handOver(address, found, member)))
      throw new Error("the balancer has left this address");
    member.balancer = found;
    member.inSession = true;
    await work().finally(() => (member.inSession = false));
  }

  /** Moves the runner of a balancer here, if it has one. A member that was here gives way. */
  #handOver(address: string, found: Identity, here?: Member): boolean {
    const missing = this.#missing();
    let owner = missing.find(({ balancer }) => found.node && same(balancer, found));
    // It may have a new name too, like a pod of a Deployment.
    if (!here?.balancer) owner ??= missing.find((m) => this.#gone(m) && m.balancer?.store === found.store);
    if (!owner) return false;
    this.settings.logger.info(`the balancer at ${owner.address} has moved to ${address}`);
    if (here) here.runner.move((here.address = owner.address));
    owner.runner.move((owner.address = address));
    owner.balancer = found;
    return true;
  }

  /** Returns the members whose balancers may be at another address by now. */
  #missing(): Member[] {
    return this.#members.filter(
      (m) => m.balancer && !m.dropped && !(m.inSession && this.#listed.includes(m.address)),
    );
  }

  #gone({ address, inSession }: Member): boolean {
    return !inSession && !this.#listed.includes(address);
  }

  #add(address: string): void {
    const { settings } = this;
    const runner = this.runnerFor({ ...settings, endpoint: { ...settings.endpoint, address } }, this.#proven);
    const member: Member = { runner, address };
    this.#members.push(member);
    runner.aroundSession = (work, signal) => this.#session(member, work, signal);
    void runner
      .run()
      .catch((error) => {
        member.dropped ||= this.#gone(member);
        if (member.dropped)
          settings.logger.warn(`the balancer at ${member.address} is gone: ${messageOf(error)}`);
        else this.#errors.push(error);
      })
      .then(() => {
        this.#members = this.#members.filter((other) => other !== member);
        if (!member.dropped) this.#left.push(member.address);
        if (!member.dropped || this.#stopping) this.drain();
      });
  }
}
