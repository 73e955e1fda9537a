import { proxyActivities } from "@temporalio/workflow";

// Not a local activity, whose result is not stored before the next one begins.
const { work } = proxyActivities({ startToCloseTimeout: "1m" });

export async function steps(size) {
  let n = 0;
  while (n < size) n = await work(n);
  return n;
}

export async function parent(size) {
  const results = await Promise.all(Array.from({ length: size }, () => work(0)));
  return results.reduce((sum, n) => sum + n, 0);
}
