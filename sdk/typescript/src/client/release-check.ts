// Asks once for each connection whether the balancer is as new as the SDK.

import { Code, createClient, type Client, type Transport } from "@connectrpc/connect";
import { abortable } from "../abort.js";
import { fromCall, isBreak, noConnection } from "../errors.js";
import { AdminService } from "../gen/server_info_pb.js";
import { requireRelease } from "../release.js";

/** The connection may change while the balancer is asked. It is asked at most so often for one call. */
const MAX_QUESTIONS = 3;

/** Makes one try of a request, and ends it when the signal aborts. */
type Ask = <T>(
  signal: AbortSignal,
  send: (call: { signal: AbortSignal; timeoutMs: number }) => Promise<T>,
) => Promise<T>;

interface Question {
  readonly answer: Promise<void>;
  readonly abandoned: AbortController;
  /** How many calls wait for the answer. */
  askers: number;
}

/** Remembers only a success. Concurrent calls share one question, which ends with the last of them. */
export class ReleaseCheck {
  readonly #admin: Client<typeof AdminService>;
  /** Rises whenever later calls may reach another balancer than earlier ones. */
  #epoch = 0;
  #passedEpoch = -1;
  #question?: Question;

  constructor(
    private readonly url: string,
    transport: Transport,
    private readonly ask: Ask,
  ) {
    this.#admin = createClient(AdminService, transport);
  }

  get passed(): boolean {
    return this.#passedEpoch === this.#epoch;
  }

  /** The next call may reach another balancer. */
  forget(): void {
    this.#epoch++;
  }

  /** Rejects if the balancer is too old, or can't be asked. The error never leaves a task's fate in doubt. */
  async require(signal?: AbortSignal): Promise<void> {
    for (let asked = 0; !this.passed && asked < MAX_QUESTIONS; asked++) {
      const question = (this.#question ??= this.#newQuestion());
      question.askers++;
      try {
        await abortable(question.answer, signal);
      } finally {
        question.askers--;
        if (question.askers === 0) this.#drop(question.abandoned);
      }
    }
  }

  #newQuestion(): Question {
    const abandoned = new AbortController();
    const answer = this.#askBalancer(abandoned.signal).finally(() => this.#drop(abandoned));
    return { answer, abandoned, askers: 0 };
  }

  #drop(abandoned: AbortController): void {
    abandoned.abort();
    if (this.#question?.abandoned === abandoned) this.#question = undefined;
  }

  async #askBalancer(signal: AbortSignal): Promise<void> {
    const epoch = this.#epoch;
    const info = await this.ask(signal, (call) => this.#admin.getServerInfo({}, call)).catch(unlessHidden);
    if (info) requireRelease(this.url, info.features);
    this.#passedEpoch = Math.max(this.#passedEpoch, epoch);
  }
}

/** Throws the error of GetServerInfo, unless a proxy hides that call. Then calls go unchecked. */
function unlessHidden(thrown: unknown): undefined {
  const error = fromCall(thrown);
  if ([Code.Unimplemented, Code.PermissionDenied].includes(error.code)) return undefined;
  throw isBreak(error) ? noConnection(error.message) : error;
}
