// Real nodes with a small quota, in memory and on virtual time.
import { startReplica } from "../../mod.ts";
import { askCluster } from "../../src/cli/ask-cluster.ts";
import { reportLines } from "../../src/cli/output/status-report.ts";
import { builtInMachines } from "../../src/hosting/host/machines.ts";
import { memoryStorage } from "../../src/kernel/storage/memory.ts";
import { memory, memoryNetwork } from "../../transports/memory.ts";
import { recordingTerminal } from "../cli/recording-terminal.ts";
import { until, test as virtualTest } from "../harness/virtual-time.ts";
import { Api } from "../hosting/http/api.ts";

let opened: AsyncDisposableStack;

/** Closes the test's clients and nodes before its virtual time ends. */
export const test = Object.assign(
  (name: string, body: () => Promise<void>) =>
    virtualTest(name, async () => {
      await using _ = (opened = new AsyncDisposableStack());
      await body();
    }),
  { run: virtualTest.run },
);

export const times = (length: number, make) => Array.from({ length }, (_, n) => make(n));

export async function startNodes(options: object, ids = ["a"]) {
  const network = memory(memoryNetwork());
  const cluster = Object.fromEntries(ids.map((id) => [id, `memory://${id}`]));
  const handlers = [];
  const transport = {
    dial: (url, handler) => network.dial(url, handler),
    listen(url, accept, { fetch }) {
      handlers.push(fetch);
      return network.listen(url, accept);
    },
  };
  const common = { cluster, transport, machines: builtInMachines, ...options };
  const nodes = [];
  for (const id of ids) nodes.push(opened.use(await startReplica({ ...common, id, storage: memoryStorage() })));
  for (const node of nodes) await until("the nodes serve", async () => (await node.status()).active);
  return {
    /** `connect` is such as `connectJobs` or `open`. */
    client: async (connect, more = {}) => opened.use(await connect({ cluster, transport, ...more })),
    /** What `viewstamp status` prints. */
    async status(credential?: string) {
      const listed = ids.map((id) => ({ id, url: cluster[id] }));
      const { report } = await askCluster(listed, { transport, credential }, 2000);
      return reportLines(report, recordingTerminal().terminal.dataStyle).join("\n");
    },
    apis: (credential?: string) =>
      handlers.map((serve) =>
        Object.assign(new Api("ws://127.0.0.1", credential), { fetch: (url, init) => serve(new Request(url, init)) }),
      ),
  };
}
