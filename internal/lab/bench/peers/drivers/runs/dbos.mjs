import { DBOS } from "@dbos-inc/dbos-sdk";

export async function connect({ addresses: [systemDatabaseUrl], work }) {
  const register = (name, workflow) => DBOS.registerWorkflow(workflow, { name });
  const child = register("child", work);
  const steps = register("steps", async (size) => {
    let n = 0;
    while (n < size) n = await DBOS.runStep(() => work(n), { name: "work" });
    return n;
  });
  const parent = register("parent", async (size) => {
    const results = await Promise.all(Array.from({ length: size }, () => child(0)));
    return results.reduce((sum, n) => sum + n, 0);
  });
  DBOS.setConfig({
    name: "runs",
    systemDatabaseUrl,
    systemDatabasePoolSize: 32,
    enableOTLP: false,
    runAdminServer: false,
    logLevel: "error",
  });
  await DBOS.launch();
  return { run: (kind, size) => (kind === "steps" ? steps(size) : parent(size)) };
}
