// A balancer ignores fields that it does not know, so the client must not send it newer options.

import { Code } from "@connectrpc/connect";
import { fromCall, isBreak, noConnection, NoVerdict } from "../errors.js";
import type { ClientLimits } from "../gen/reparto/v1/task_pb.js";
import type { GetServerInfoResponse } from "../gen/server_info_pb.js";

const CACHE_MS = 5000;
/** What a balancer has that announces `contractVersions` and no features. */
const UNANNOUNCED = ["blobs", "callbacks", "keys", "task-filters"];

/** The fields of a task that need a feature. */
export interface Demands {
  readonly taskId: string;
  readonly key: string;
  readonly payloadRef?: string;
  readonly onFinish?: unknown;
  readonly after?: unknown;
  readonly failedRetention?: unknown;
  readonly manual?: boolean;
  readonly unique?: string;
  readonly uniqueUntilStart?: boolean;
}

export function needsFeatures({
  key,
  payloadRef,
  onFinish,
  after,
  failedRetention,
  manual,
  unique,
  uniqueUntilStart,
}: Demands): boolean {
  return !!(
    key ||
    payloadRef ||
    onFinish ||
    after ||
    failedRetention ||
    manual ||
    unique ||
    uniqueUntilStart
  );
}

/** Returns the error for an option that the balancer at `url` would ignore. */
export function tooOld(url: string, feature: string, option: string, taskId?: string): NoVerdict {
  return new NoVerdict(
    Code.Unimplemented,
    "FEATURE_MISSING",
    `the balancer at ${url} is too old for ${option} (feature "${feature}"): update the balancer, or leave it out`,
    { taskId, metadata: { feature } },
  );
}

/** Returns the error for a task that the balancer at `url` would misread. */
export function missingFeature(
  task: Demands,
  features: readonly string[],
  url: string,
): NoVerdict | undefined {
  const missing = (feature: string, option: string) => tooOld(url, feature, option, task.taskId);
  if (task.failedRetention && !features.includes("failed-retention"))
    return missing("failed-retention", "the option failedRetention");
  if (task.manual && !features.includes("manual")) return missing("manual", "the option manual");
  if ((task.unique || task.uniqueUntilStart) && !features.includes("unique"))
    return missing("unique", "the option unique");
  if (task.key && !features.includes("keys")) return missing("keys", "the option key");
  if (task.onFinish && !features.includes("callbacks")) return missing("callbacks", "the option onFinish");
  if (task.after && !features.includes("after")) return missing("after", "the option after");
  if (task.payloadRef && !features.includes("blobs")) return missing("blobs", "a payload in the blob store");
  return undefined;
}

export function featuresOfStream({ features, heartbeatIntervalMs }: ClientLimits): readonly string[] {
  return features.length === 0 && heartbeatIntervalMs > 0n ? ["keys"] : features;
}

/** Remembers the features of the balancer for a few seconds. Concurrent calls share one question. */
export class Features {
  #answer?: Promise<readonly string[]>;
  #expiresAt = 0;

  constructor(private readonly ask: () => Promise<GetServerInfoResponse>) {}

  get(): Promise<readonly string[]> {
    if (this.#answer && performance.now() < this.#expiresAt) return this.#answer;
    this.#expiresAt = Infinity;
    const answer = (this.#answer = this.#fetch());
    const keepFor = (ms: number) => {
      if (this.#answer === answer) this.#expiresAt = performance.now() + ms;
    };
    answer.then(
      () => keepFor(CACHE_MS),
      () => keepFor(0),
    );
    return answer;
  }

  /** The next call may reach another balancer. */
  forget(): void {
    this.#answer = undefined;
  }

  async #fetch(): Promise<readonly string[]> {
    try {
      const { features, contractVersions } = await this.ask();
      return features.length === 0 && contractVersions.length > 0 ? UNANNOUNCED : features;
    } catch (thrown) {
      const error = fromCall(thrown);
      // A proxy may hide AdminService. Then the features are unknown, and the call is sent.
      if ([Code.Unimplemented, Code.PermissionDenied].includes(error.code)) return UNANNOUNCED;
      throw isBreak(error) ? noConnection(error.message) : error; // the task was not sent
    }
  }
}
