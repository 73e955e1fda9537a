import { Code, createClient, type Client, type Transport } from "@connectrpc/connect";
import { pause, Scope } from "./abort.js";
import { integer } from "./check.js";
import type { Source } from "./content.js";
import { fromCall, isBreak, NoVerdict } from "./errors.js";
import { PayloadService, type Download, type UploadPart } from "./gen/reparto/v1/payload_pb.js";
import { backoff } from "./time.js";

const PART_BYTES = 64 << 20;
/** How long a transfer is tried without progress. */
const RETRY_MS = 60_000;
const ANSWER_MS = 30_000;
/** The least speed of an upload. `fetch` reports no progress, so its time limit follows from this. */
const BYTES_PER_MS = 64;
const MAX_REFUSALS = 3;

export interface BlobOptions {
  /** Content in the blob store is loaded up to this many bytes; above, use `stream()`. Default: 16 MiB. */
  maxInMemory?: number;
  /** Makes HTTP requests, for example with a proxy or a private CA. Default: the global `fetch`. */
  fetch?: typeof fetch;
}

export type Sha256 = () => { update(bytes: Uint8Array): unknown; digest(): Uint8Array };

/** Transfers payloads and results to and from the blob store. URLs are secrets: no error has one. */
export class Blobs {
  readonly service: Client<typeof PayloadService>;
  readonly #sha256: Sha256;
  readonly #fetch?: typeof fetch;
  readonly #maxInMemory: number;

  constructor(transport: Transport, sha256: Sha256, { fetch, maxInMemory = 16 << 20 }: BlobOptions) {
    this.service = createClient(PayloadService, transport);
    this.#sha256 = sha256;
    this.#fetch = fetch;
    this.#maxInMemory = integer("maxInMemory", maxInMemory, 0, 2 ** 32);
  }

  /** Uploads a blob and returns its reference. After an error it continues with the missing parts. */
  async upload(
    blob: Blob,
    task: { function: string; taskId: string; result?: boolean },
    signal: AbortSignal,
  ) {
    const request = {
      ...task,
      ...(await this.#digests(blob, signal)),
      sizeBytes: BigInt(blob.size),
      ref: "",
    };
    const retries = new Retries(signal);
    for (;;) {
      try {
        const { ref, parts } = await this.service.prepareUpload(request, { signal, timeoutMs: ANSWER_MS });
        request.ref = ref;
        for (const part of parts) {
          await this.#put(blob, part, signal);
          retries.reached(Number(part.offset + part.sizeBytes));
        }
        // The store may take two minutes to join the parts.
        if (task.result) await this.service.completeUpload({ ref }, { signal, timeoutMs: 150_000 });
        return ref;
      } catch (error) {
        await retries.pauseOrThrow(error);
      }
    }
  }

  /** Downloads an object if it fits into `maxInMemory`, and otherwise returns a way to stream it. */
  open(from: Download, ...signals: (AbortSignal | undefined)[]): Promise<Source> {
    return this.openBeside(0, from, ...signals);
  }

  /** Like `open`, if so many bytes of `maxInMemory` are in use already. */
  async openBeside(used: number, from: Download, ...signals: (AbortSignal | undefined)[]): Promise<Source> {
    const size = Number(from.sizeBytes);
    const chunks = () => this.#download(from, new Scope(...signals));
    if (used + size > this.#maxInMemory) return { size, chunks };
    const bytes = new Uint8Array(size);
    let offset = 0;
    for await (const chunk of chunks()) {
      bytes.set(chunk, offset);
      offset += chunk.length;
    }
    return bytes;
  }

  async #digests(blob: Blob, signal: AbortSignal) {
    const step = PART_BYTES / 64;
    const whole = this.#sha256();
    const parts = Array.from({ length: blob.size > PART_BYTES ? Math.ceil(blob.size / PART_BYTES) : 0 }, () =>
      this.#sha256(),
    );
    for (let offset = 0; offset < blob.size; offset += step) {
      signal.throwIfAborted();
      const chunk = new Uint8Array(await blob.slice(offset, offset + step).arrayBuffer());
      whole.update(chunk);
      parts[Math.floor(offset / PART_BYTES)]?.update(chunk);
    }
    return { sha256: whole.digest(), partSha256: parts.map((part) => part.digest()) };
  }

  async #put(blob: Blob, { url, headers, offset, sizeBytes }: UploadPart, signal: AbortSignal) {
    const scope = new Scope(signal);
    try {
      const body = blob.slice(Number(offset), Number(offset + sizeBytes));
      const sent = this.#request(url, { method: "PUT", headers, body, signal: scope.signal });
      await scope.within(ANSWER_MS + Math.ceil(body.size / BYTES_PER_MS), sent);
    } finally {
      scope.release();
    }
  }

  async *#download(from: Download, scope: Scope): AsyncIterable<Uint8Array> {
    const hash = this.#sha256();
    const retries = new Retries(scope.signal);
    let offset = 0;
    try {
      for (let ended = false; !ended && offset < from.sizeBytes;) {
        try {
          for await (const chunk of this.#get(from, offset, scope.signal)) {
            retries.reached((offset += chunk.length));
            if (offset > from.sizeBytes) throw missing("is longer than announced");
            hash.update(chunk);
            yield chunk;
          }
          ended = true;
        } catch (error) {
          if (error instanceof Refusal && [404, 416].includes(error.status)) throw missing("is missing");
          await retries.pauseOrThrow(error);
        }
      }
    } finally {
      scope.release();
    }
    if (hash.digest().some((byte, i) => byte !== from.sha256[i])) throw missing("has a wrong SHA-256");
  }

  async *#get(from: Download, offset: number, signal: AbortSignal): AsyncIterable<Uint8Array> {
    const scope = new Scope(signal);
    try {
      const headers = offset ? { ...from.headers, Range: `bytes=${offset}-` } : from.headers;
      const response = await scope.within(
        ANSWER_MS,
        this.#request(from.url, { headers, signal: scope.signal }),
      );
      const reader = response.body!.getReader();
      // A server that ignores Range begins at the start again.
      for (let skip = response.status === 206 ? 0 : offset; ;) {
        const { done, value } = await scope.within(ANSWER_MS, reader.read());
        if (done) return;
        if (value.length > skip) yield value.subarray(skip);
        skip = Math.max(skip - value.length, 0);
      }
    } finally {
      scope.abort();
      scope.release();
    }
  }

  async #request(url: string, init: RequestInit): Promise<Response> {
    const response = await (this.#fetch ?? fetch)(url, init).catch((error) => {
      throw new Error(`it can't be reached (${error?.cause?.code ?? error?.name})`);
    });
    if (!response.ok) throw new Refusal(response.status, await errorCode(response));
    if (init.body) await response.body?.cancel();
    return response;
  }
}

class Refusal extends Error {
  constructor(
    readonly status: number,
    readonly code: string,
  ) {
    const expired = code === "ExpiredToken" || code === "TokenRefreshRequired";
    const remedy = expired
      ? ": the balancer's credentials for the store have expired: try again, or renew them"
      : "";
    super(`it answered with status ${status}${code && ` (${code})`}${remedy}`);
  }

  get temporary(): boolean {
    // S3 reports a slow or broken connection with status 400.
    if (this.code === "RequestTimeout" || this.code === "IncompleteBody") return true;
    return (this.status >= 500 && this.status !== 501) || this.status === 408 || this.status === 429;
  }
}

/** Returns S3's name for an error, or "". The rest of the body may contain secrets. */
async function errorCode({ body }: Response): Promise<string> {
  const reader = body?.getReader();
  let text = "";
  try {
    for (let chunk; text.length < 4096 && (chunk = (await reader?.read())?.value);)
      text += String.fromCharCode(...chunk.subarray(0, 4096));
    await reader?.cancel();
  } catch {
    // A broken body leaves the status.
  }
  return /<Code>(\w{1,64})<\/Code>/.exec(text)?.[1] ?? "";
}

function missing(problem: string): NoVerdict {
  return new NoVerdict(Code.NotFound, "BLOB_MISSING", `the object in the blob store ${problem}`);
}

/** Counts the failures of a transfer since its last progress. */
class Retries {
  #offset = 0;
  #failures = 0;
  #refusals = 0;
  #giveUpAt = 0;

  constructor(readonly signal: AbortSignal) {}

  reached(offset: number): void {
    if (offset <= this.#offset) return;
    this.#offset = offset;
    this.#failures = this.#refusals = 0;
  }

  async pauseOrThrow(thrown: unknown): Promise<void> {
    this.signal.throwIfAborted();
    const error = fromCall(thrown);
    if (error.code !== Code.Unavailable && !isBreak(error)) throw error;
    if (this.#failures++ === 0) this.#giveUpAt = performance.now() + RETRY_MS;
    const refused = thrown instanceof Refusal && !thrown.temporary && ++this.#refusals >= MAX_REFUSALS;
    if (refused || performance.now() > this.#giveUpAt) {
      throw new NoVerdict(Code.Unavailable, "BLOBS_UNAVAILABLE", `use the blob store: ${error.message}`);
    }
    await pause(backoff(this.#failures - 1, 5000), this.signal);
  }
}
