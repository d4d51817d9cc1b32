// The law: an edge client's calls reach only the cluster that most of its addresses belong to.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { edgeClient } from "../../../src/entry/edge.ts";
import { isWanted } from "../../../src/kernel/client/http/wanted-cluster.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { allowedClusters, generatedList, type Site } from "../../kernel/client/address-lists.ts";

let worlds = 0;

/** Nodes that answer every call with the id of their cluster. A node that hangs is treated as one that is down. */
function setUp(sites: Site[], hidesStatus = false) {
  const world = ++worlds;
  const urlOf = (at: number): string => `ws://n${at}.world${world}:7001`;
  const paths: string[] = [];
  const reached = new Set<string>();
  const fetch = async (url: string, init: RequestInit): Promise<Response> => {
    const { hostname, pathname } = new URL(url);
    const { cluster: clusterId, lists, state } = sites[Number.parseInt(hostname.slice(1), 10)] as Site;
    const urls = lists.map(urlOf);
    paths.push(pathname);
    if (state !== "up") throw new Error("ECONNREFUSED");
    if (pathname === "/status" && hidesStatus) return new Response("Not Found", { status: 404 });
    if (pathname === "/status") return Response.json({ clusterId, acceptors: urls.map((one) => ({ url: one })) });
    if (clusterId === "") return Response.json({ code: "NoQuorum" }, { status: 503 });
    const headers = { "Viewstamp-Cluster": clusterId };
    if (!isWanted(new Headers(init.headers).get("Accept") ?? "", { clusterId, urls }))
      return Response.json({ code: "Misdirected" }, { status: 409, headers });
    reached.add(clusterId);
    return Response.json(clusterId, { headers });
  };
  const client = (timeoutMs = 60_000) => edgeClient({ cluster: sites.map((_, at) => urlOf(at)), fetch, timeoutMs }).kv;
  return { client, paths, reached };
}

const [A, B] = ["00000000000000aa", "00000000000000bb"];
const three = (cluster: string, lists: number[]): Site[] => [0, 1, 2].map(() => ({ cluster, lists, state: "up" }));

onPacedClock(test, 5);

test("on generated lists, all calls go to one cluster that the reference names, or to none", async () => {
  const check = async (seed: number): Promise<string> => {
    const sites = generatedList(new SeededRandom(seed));
    const { client, reached } = setUp(sites);
    const allowed = allowedClusters(sites);
    const kv = client(allowed.length > 0 ? 60_000 : 1500);
    const call = () =>
      kv.get("k").then(
        () => "served",
        ({ code }) => code,
      );
    const outcomes = [await call(), await call(), await call()];
    const about = `seed ${seed}: ${JSON.stringify(sites)} gave ${outcomes} at ${[...reached]}`;
    assert.ok(reached.size <= 1 && [...reached].every((id) => allowed.includes(id)), about);
    // A list that two clusters may claim can also be refused.
    if (allowed.length < 2) assert.is(outcomes[0] === "served", allowed.length === 1, about);
    return outcomes[0];
  };
  const outcomes = await Promise.all(Array.from({ length: 200 }, (_, seed) => check(seed + 1)));
  assert.equal([...new Set(outcomes)].sort(), ["Timeout", "WrongCluster", "served"]);
});

test("a list of the members costs no further request", async () => {
  const { client, paths } = setUp(three(A, [0, 1, 2]));
  await client().get("k");
  assert.is(paths.length, 1);
});

test("behind proxies, only the first client of a process asks the addresses for their clusters", async () => {
  const { client, paths } = setUp(three(A, [-1, -2, -3]));
  await client().get("k");
  assert.is(paths.splice(0).length, 5);
  await client().get("k");
  assert.is(paths.length, 1);
});

test("behind proxies that hide /status, a node of another cluster is still outnumbered", async () => {
  for (let round = 0; round < 30; round++) {
    const sites = three(A, [-1, -2, -3]);
    sites[round % 3] = { cluster: B, lists: [-4], state: "up" };
    const { client, reached } = setUp(sites, true);
    assert.equal([await client().get("k"), [...reached]], [A, [A]]);
  }
});

test("after a survey, the call returns to the node that has answered, and not to a silent one", async () => {
  const asked: string[] = [];
  const fetch = (url: string, init: RequestInit): Promise<Response> => {
    const { host, pathname } = new URL(url);
    if (pathname.startsWith("/v1/machines")) asked.push(host);
    if (host !== asked[0]) return Promise.reject(new Error("ECONNREFUSED"));
    const seen = { clusterId: A, urls: [] };
    const headers = { "Viewstamp-Cluster": A };
    if (pathname === "/status") return Promise.resolve(Response.json({ clusterId: A, acceptors: [] }));
    const isServed = isWanted(new Headers(init.headers).get("Accept") ?? "", seen);
    return Promise.resolve(
      Response.json(isServed ? A : { code: "Misdirected" }, { status: isServed ? 200 : 409, headers }),
    );
  };
  const { kv } = edgeClient({ cluster: "a.stale:1,b.stale:1,c.stale:1", fetch, silenceMs: 20_000 });
  assert.is(await kv.get("k"), A);
  assert.equal(asked, [asked[0], asked[0]]);
});

test("after its cluster was replaced, a client is refused and a new one is served", async () => {
  const sites = three(A, [-1, -2, -3]);
  const { client } = setUp(sites);
  const old = client();
  await old.get("k");
  sites.splice(0, 3, ...three(B, [-1, -2, -3]));
  const error = await old.put({ key: "k", value: "v" }).catch((thrown) => thrown);
  assert.equal([error.code, error.outcomeUnknown], ["WrongCluster", false]);
  assert.is(await client().get("k"), B);
});

test("a call fails at once at a Worker's limit on subrequests", async () => {
  const cause = new Error("Too many subrequests by single Worker invocation.");
  let sent = 0;
  const fetch = (): Promise<Response> => {
    sent++;
    return Promise.reject(cause);
  };
  const { kv } = edgeClient({ cluster: "a:1,b:1", fetch });
  const error = await kv.put({ key: "k", value: "v" }).catch((thrown) => thrown);
  assert.equal([sent, error.code, error.outcomeUnknown, error.cause === cause], [1, "InvalidOptions", false, true]);
  assert.match(error.message, "subrequests");
});

test.run();
