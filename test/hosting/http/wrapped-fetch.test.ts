// The `fetch` function that a listener is given answers every HTTP request, whoever has replaced it.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { startReplica } from "../../../src/hosting/setup/replica.ts";
import { plainForms } from "../../../src/kernel/protocol/http.ts";
import type { ListenOptions, Transport } from "../../../src/kernel/protocol/transport.ts";
import { memoryStorage } from "../../../src/kernel/storage/memory.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { webSocket } from "../../../transports/websocket.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { afterwards, cleanUp } from "../../transports/recorder.ts";

type Fetch = NonNullable<ListenOptions["fetch"]>;

onPacedClock(test);
test.after.each(cleanUp);

/** Resolves to the address of a key on a node whose transport replaces `fetch`. */
async function keyBehind(replace: (fetch: Fetch) => Fetch | undefined): Promise<string> {
  const inner = webSocket();
  const transport: Transport = {
    dial: (url, handler) => inner.dial(url, handler),
    listen: (url, accept, options) => inner.listen(url, accept, { ...options, fetch: replace(options!.fetch!) }),
  };
  const cluster = "a=ws://127.0.0.1:0";
  const replica = await startReplica({ id: "a", cluster, machine: kv, storage: memoryStorage(), transport });
  afterwards(() => replica.stop());
  return `${replica.url.replace("ws:", "http:")}/v1/kv/k`;
}

test("a transport's guard around fetch sees every request, and may set several cookies", async () => {
  const cookies = ["a=1", "b=2"];
  const refusal = { status: 403, headers: cookies.map((cookie): [string, string] => ["set-cookie", cookie]) };
  const url = await keyBehind(
    (routes) => (request) => (request.headers.has("x-gate") ? routes(request) : new Response(null, refusal)),
  );
  const headers = { "x-gate": "open" };
  assert.is((await fetch(url, { method: "PUT", body: "member", headers })).status, 200);
  const refused = await fetch(url, { method: "PUT", body: "stranger" });
  assert.equal([refused.status, refused.headers.getSetCookie()], [403, cookies]);
  assert.is(await (await fetch(url, { headers })).text(), "member");
});

test("a transport that removes fetch serves no route", async () => {
  assert.is((await fetch(await keyBehind(() => undefined))).status, 426);
});

test("a transport that passes fetch on keeps its plain form", async () => {
  let hasPlainForm = false;
  const url = await keyBehind((routes) => {
    hasPlainForm = plainForms.has(routes);
    return routes;
  });
  assert.equal([hasPlainForm, (await fetch(url)).status], [true, 404]);
});

test.run();
