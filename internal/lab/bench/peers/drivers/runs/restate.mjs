import { once } from "node:events";
import { request } from "node:http";
import { createServer } from "node:http2";
import { text } from "node:stream/consumers";
import { createEndpointHandler, service } from "@restatedev/restate-sdk";

// `fetch` would take more of the processor from the server.
async function post(url, body) {
  const sent = request(url, { method: "POST", headers: { "content-type": "application/json" } });
  const [response] = await once(sent.end(JSON.stringify(body)), "response");
  const answer = await text(response);
  if (response.statusCode >= 300) throw new Error(`${url}: ${answer}`);
  return JSON.parse(answer);
}

export async function connect({ addresses: [ingress, admin], work }) {
  const runs = service({
    name: "runs",
    handlers: {
      async steps(context, size) {
        let n = 0;
        while (n < size) n = await context.run("work", () => work(n));
        return n;
      },
      async parent(context, size) {
        const children = Array.from({ length: size }, () => context.serviceClient(runs).child(0));
        let sum = 0;
        for (const child of children) sum += await child;
        return sum;
      },
      child: (_, n) => work(n),
    },
  });
  const server = createServer(createEndpointHandler({ services: [runs] })).listen(0, "127.0.0.1");
  await once(server, "listening");
  await post(`http://${admin}/deployments`, { uri: `http://127.0.0.1:${server.address().port}` });
  return { run: (kind, size) => post(`http://${ingress}/runs/${kind}`, size) };
}
