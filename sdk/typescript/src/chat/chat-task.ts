import type { Client } from "../client/client.js";
import type { SignalInfo } from "../client/info.js";
import { NoVerdict } from "../errors.js";
import { Exchange } from "./exchange.js";
import { MESSAGE, removeReplaced, stopSignal } from "./signals.js";
import { endedMessage, Transcript } from "./transcript.js";

/** The signal that carries a user's message to the chat's task. */
export interface Submission {
  id: string;
  value: string;
}

export interface Snapshot {
  /** The conversation, with the messages that wait, and without those that were replaced. */
  exchanges: Exchange[];
  transcript: Transcript;
  /** The state of the task, if that has finished. */
  finalState?: string;
}

/** The calls that a page makes for the task of one chat. */
export class ChatTask {
  constructor(
    private readonly client: Client,
    private readonly fn: string,
    private readonly id: string,
  ) {}

  /** Reads the conversation. It reads the inbox first, since a message moves from there to the output. */
  async load(signal?: AbortSignal): Promise<Snapshot> {
    const transcript = new Transcript(this.client, this.id);
    const task = await this.client.get(this.id, { steps: true, payload: true, signal }).catch(ignoreMissing);
    if (!task) return { exchanges: [], transcript };
    await transcript.catchUp(signal);
    const waiting = unanswered(task)
      .filter(({ id }) => !transcript.exchanges.has(id))
      .map(({ id, value }) => new Exchange(id, new TextDecoder().decode(value?.bytes())));
    const exchanges: Exchange[] = [];
    for (const exchange of [...transcript.exchanges.values(), ...waiting]) {
      const [replaced] = removeReplaced(exchanges, exchange.id);
      if (replaced?.earlierMissing) exchange.earlierMissing = true;
      exchanges.push(exchange);
    }
    return { exchanges, transcript, finalState: task.finishedAt && task.state };
  }

  /** Enqueues the task if it is missing, and then returns its new transcript. A repeat sends nothing. */
  async send(submission: Submission): Promise<Transcript | undefined> {
    if (await this.#deliver(submission).catch(ignoreMissing)) return undefined;
    await this.client.enqueue(this.fn, "", { id: this.id });
    await this.#deliver(submission);
    return new Transcript(this.client, this.id);
  }

  async #deliver({ id, value }: Submission): Promise<unknown> {
    try {
      return await this.client.send(this.id, MESSAGE, value, { id });
    } catch (error) {
      const hasEnded = error instanceof NoVerdict && error.reason === "TASK_FINISHED";
      if (hasEnded) {
        const { state } = await this.client.get(this.id);
        error.message = endedMessage(state); // pages show it to their users
      }
      throw error;
    }
  }

  /** Stops the unfinished replies, and returns the IDs of their messages' signals. */
  async stop(except?: string): Promise<string[]> {
    const task = await this.client.get(this.id, { steps: true }).catch(ignoreMissing);
    if (!task || task.finishedAt) return [];
    const ids = unanswered(task)
      .map(({ id }) => id)
      .filter((id) => id !== except);
    // Stop the newest reply first. Otherwise it would begin as soon as the reply before it stops.
    for (const id of ids.toReversed()) await this.client.send(this.id, stopSignal(id), "", { id });
    return ids;
  }

  /** Answers an approval's manual task. If that has ended already, the reply shows its outcome. */
  async answer({
    id,
    approved,
    reason = "",
  }: {
    id: string;
    approved?: boolean;
    reason?: string;
  }): Promise<void> {
    const { client } = this;
    try {
      await (approved ? client.answer(id, "yes") : client.answer(id, reason, { fail: "REJECTED" }));
    } catch (error) {
      const question = await client.get(id).catch(() => undefined);
      if (!question?.finishedAt) throw error;
    }
  }
}

/** Of the messages that the handler has taken, only the last may still lack its reply. */
function unanswered(task: { signals?: SignalInfo[]; awaitedSignals?: string[] }): SignalInfo[] {
  const sent = (task.signals ?? []).filter(({ name }) => name === MESSAGE);
  const isIdle = task.awaitedSignals?.includes(MESSAGE);
  const current = isIdle ? undefined : sent.findLast(({ takenBy }) => takenBy);
  return sent.filter((each) => !each.takenBy || each === current);
}

function ignoreMissing(error: unknown): undefined {
  if (!(error instanceof NoVerdict && error.reason === "TASK_NOT_FOUND")) throw error;
}
