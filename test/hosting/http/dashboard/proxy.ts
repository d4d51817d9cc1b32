// A proxy that gives each request to the next node, as nginx does by default.
import { once } from "node:events";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { afterwards } from "../../../transports/recorder.ts";
import type { Cluster } from "../cluster.ts";

export class RoundRobin {
  /** So many changes will reach their node, but lose their answer. */
  answersToLose = 0;
  /** The page's address. */
  url = "";
  /** By path. Otherwise three polls a second would keep each of them on one of three nodes. */
  readonly #turns = new Map<string, number>();

  /** The proxy strips `prefix`. */
  static async before(cluster: Cluster, prefix = ""): Promise<RoundRobin> {
    const proxy = new RoundRobin();
    const nodes = cluster.urls;
    const server = createServer((incoming, outgoing) => {
      const { url = "", method, headers } = incoming;
      const turn = proxy.#turns.get(url) ?? 0;
      proxy.#turns.set(url, turn + 1);
      const address = nodes[turn % nodes.length]!;
      const isLost = /\/(act|write)$/.test(url) && proxy.answersToLose > 0 && proxy.answersToLose-- > 0;
      const target = address.replace("ws:", "http:") + url.slice(prefix.length);
      const forwarded = request(target, { method, headers }, (answer) => {
        if (isLost) answer.resume().on("end", () => outgoing.writeHead(504).end());
        else answer.pipe(outgoing.writeHead(answer.statusCode!, answer.headers));
      });
      incoming.pipe(forwarded.on("error", () => outgoing.writeHead(502).end()));
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    afterwards(async () => server.close().closeAllConnections());
    proxy.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}${prefix}/ui`;
    return proxy;
  }

  calls(name: string): number {
    return [...this.#turns].find(([path]) => path.endsWith(`/api/${name}`))?.[1] ?? 0;
  }
}
