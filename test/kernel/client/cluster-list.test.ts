// Cluster lists as people type them.
import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  addressesOf,
  normalizeAddress,
  parseClusterList,
  parseNamedCluster,
} from "../../../src/kernel/client/connection/cluster-list.ts";
import { webSocket } from "../../../transports/websocket.ts";
import { ScriptedCluster } from "./scripted-cluster.ts";

const refusal = (text: RegExp) => (error: { code: string; message: string }) =>
  error.code === "InvalidOptions" && text.test(error.message);

test("every spelling of a list gives the same result as the clean form", () => {
  for (const text of [
    "a=ws://h:1,b=ws://h:2",
    "a=ws://h:1;b=ws://h:2;",
    " a=ws://h:1 \t b=ws://h:2",
    "a=ws://h:1\r\nb=ws://h:2\r",
    '"a=ws://h:1, b=ws://h:2,"\r',
    "'a=ws://h:1','b=ws://h:2'",
    'a="ws://h:1" b="ws://h:2"',
    '["a=ws://h:1", "b=ws://h:2"]',
    "a = ws://h:1 , b =ws://h:2/",
    "a=h:1,b=HTTP://h:2",
  ])
    assert.equal(parseNamedCluster(text), { a: "ws://h:1", b: "ws://h:2" }, text);
});

test("ids are optional for clients, and required for nodes", () => {
  assert.equal(parseClusterList("[::1]:1 b=[::1]:2"), [
    { id: undefined, url: "ws://[::1]:1" },
    { id: "b", url: "ws://[::1]:2" },
  ]);
  assert.throws(() => parseNamedCluster("h:1", "--cluster"), refusal(/^--cluster must name each node, as in a=ws:/));
});

test("TLS addresses need no port, and other schemes stay as they are", () => {
  const given = ["https://h", "https://h:443/x", "wss://h/", "http://h:80", "memory://a/"];
  assert.equal(
    given.map((url) => normalizeAddress(url)),
    ["wss://h", "wss://h:443/x", "wss://h", "ws://h:80", "memory://a/"],
  );
});

test("the final slash of a path stays, unless the address is that of a named node", () => {
  assert.equal(
    addressesOf("https://p/cluster/, h:1/, h:2/x, a=ws://h:3/x/").map(({ url }) => url),
    ["wss://p/cluster/", "ws://h:1", "ws://h:2/x", "ws://h:3/x"],
  );
});

test("arrays and records take the same spellings, unless their transport accepts the address as it is", () => {
  const urls = (...given: Parameters<typeof addressesOf>) => addressesOf(...given).map(({ url }) => url);
  assert.equal(urls("a=h:1, http://h:2,".split(","), webSocket()), ["ws://h:1", "ws://h:2"]);
  assert.equal(addressesOf({ a: "h:1" }, webSocket()), [{ id: "a", url: "ws://h:1" }]);
  assert.equal(urls(["http://h/a,b"], new ScriptedCluster().transport), ["http://h/a,b"]);
});

test("an ambiguous list is refused with its cause", () => {
  const wrong: [string, RegExp][] = [
    ['""', /is empty/],
    ["a ws://h:1", /"a", which has no port/],
    ["a:ws://h:1", /second scheme/],
    ["ws://h:1ws://h:2", /second scheme/],
    ["ws:/h:1", /lacks the ":\/\/"/],
    ["a= b=ws://h:1", /no address for a/],
    ["a=,b=ws://h:1", /no address for a/],
    ["=ws://h:1", /an id is/],
    ['"a=ws://h:1', /unmatched quote/],
    ["ws://h:1'", /unmatched quote/],
    ["$CLUSTER", /not expanded/],
    ["::1:7001", /IPv6/],
    ["h:1,7002", /"7002", which has no host/],
    ["h:70000", /above 65535/],
    ["a=h:1,a=h:2", /names a twice/],
    ["h:1,http://h:1/", /names ws:\/\/h:1 twice/],
    ["ws://me:hunter2@h:1", /^(?!.*hunter2).*credential/],
  ];
  for (const [text, cause] of wrong) assert.throws(() => parseClusterList(text), refusal(cause), text);
});

test.run();
