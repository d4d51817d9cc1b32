// Where an operator sees that a node's certificate is running out.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { memoryStorage, startReplica } from "../../../mod.ts";
import { nodeAnswer, reportOf } from "../../../src/services/app/cluster-report.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { webSocket } from "../../../transports/websocket.ts";
import { until } from "../../harness/until.ts";
import { authority } from "../../transports/certificates.ts";
import { afterwards, cleanUp } from "../../transports/recorder.ts";
import { seriesOf } from "./cluster.ts";

test.after.each(cleanUp);

test("a certificate is a note before it expires, a problem after that, and neither once it is renewed", async () => {
  const ca = authority();
  let tls = ca.issue();
  const logged: string[] = [];
  const replica = await startReplica({
    ...{ id: "a", cluster: "a=wss://127.0.0.1:0", machine: kv, storage: memoryStorage() },
    allowAnonymous: true,
    transport: webSocket({ tls: () => tls }),
    observer: (event) => void (event.event === "warning" && logged.push(event.text)),
  });
  afterwards(() => replica.stop());
  await until("the node serves", async () => (await replica.status()).active);

  for (const [days, noteCount, problemCount] of [
    [2, 1, 0],
    [-1, 0, 1],
    [20, 0, 0],
  ] as const) {
    tls = ca.issue(undefined, days);
    const { notes, problems } = reportOf([
      nodeAnswer({ url: replica.url, status: await replica.status() } as never, "a"),
    ]);
    assert.equal([notes.length, problems.length], [noteCount, problemCount]);
    for (const text of [...notes, ...problems]) assert.match(text, /^a: the TLS certificate expire[sd] at /);
    const series = seriesOf(await (await replica.fetch(new Request("http://localhost/metrics"))).text());
    assert.is(series["viewstamp_certificate_expiring"], noteCount + problemCount);
    assert.is(
      Math.round((series["viewstamp_certificate_expiry_timestamp_seconds"]! - Date.now() / 1000) / 86_400),
      days,
    );
  }
  assert.is(logged.length, 2);
});

test.run();
