export async function connect({ addresses: [balancer], sdk, work }) {
  const { createClient, defineFunction, Worker } = await import(sdk);
  const [steps, parent, child] = ["steps", "parent", "child"].map((name) => defineFunction(name));
  void new Worker({ balancer, slots: 1000 })
    .task(steps, async (task, { step }) => {
      let n = 0;
      for (const size = task.json(); n < size;) n = await step(`${n}`, () => work(n));
      return n;
    })
    .task(parent, async (task, { startAll, waitAll }) => {
      const results = await waitAll(await startAll("each", child, Array(task.json()).fill(0)));
      return results.reduce((sum, result) => sum + result.json(), 0);
    })
    .task(child, (task) => work(task.json()))
    .run();
  const client = createClient({ balancer });
  // Unlike calls of `run`, concurrent calls of these two share their requests.
  return { run: async (kind, size) => (await client.wait(await client.enqueue(kind, `${size}`))).json() };
}
