// A handle of `open` reaches the nodes of earlier releases, whatever machines they have, and takes no operator's slot.
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { until } from "../harness/until.ts";
import { closeAll, clusterOf, newDirectory, opened } from "../host/support.ts";
import { buildRelease } from "./release.ts";

test.after.each(closeAll);

// The system machine came with the second release.
for (const name of ["0.1.0", "0.2.0", "0.12.0"] as const)
  for (const machine of ["locks", "kv"] as const)
    test(`a node of ${name} that has only ${machine} serves one handle under maxClients: 1`, async () => {
      const release = await buildRelease(name);
      const cluster = await clusterOf("a");
      const storage = release.fileStorage(join(newDirectory(), "a"));
      const parts = { machine: release[machine], storage, transport: release.webSocket(), observer() {} };
      const node = await release.startReplica({ id: "a", cluster, maxClients: 1, ...parts });
      try {
        const call = (app, options) => (machine === "kv" ? app.kv.get("k", options) : app.locks.query(options));
        await call(await opened({ cluster }));
        const second = await opened({ cluster });
        const refusal = () =>
          call(second, { timeoutMs: 200 }).then(
            () => "served",
            ({ message }) => / 1 clients/.test(message) && "refused",
          );
        assert.is(await until("the second handle is served or refused", refusal), "refused");
      } finally {
        await node.stop();
      }
    });

test.run();
