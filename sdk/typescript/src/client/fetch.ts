import { onAbort } from "../abort.js";

/**
 * Returns a `fetch` whose signal ends a stream of responses for certain. Node's own forgets the signal once its
 * request is garbage-collected, so the call would go on without a reader.
 */
export function cancellingFetch(given: typeof fetch | undefined): typeof fetch {
  return async (url, init) => {
    const response = await (given ?? globalThis.fetch)(url, init);
    const isStream = response.ok && response.headers.get("content-type")?.startsWith("application/connect+");
    if (!isStream || !response.body) return response;
    const reader = (response.body as ReadableStream<Uint8Array>).getReader();
    onAbort(init?.signal ?? undefined, (reason) => void reader.cancel(reason).catch(() => {}));
    async function pull(controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> {
      const next = await reader.read();
      if (next.done) controller.close();
      else controller.enqueue(next.value);
    }
    return new Response(new ReadableStream({ pull }, { highWaterMark: 0 }), response);
  };
}
