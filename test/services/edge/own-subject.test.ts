// All requests of one call, lock or stream of the edge client have the subject that was signed in when it began.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { edgeClient } from "../../../src/entry/edge.ts";
import { builtInMachines } from "../../../src/hosting/host/machines.ts";
import { issueCredential } from "../../../src/hosting/setup/issue-credential.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { rejection } from "../../harness/rejection.ts";
import { Cluster } from "../../hosting/http/cluster.ts";
import { cleanUp } from "../../transports/recorder.ts";

const secret = "0123456789abcdef".repeat(4);
const tokenOf = (subject: string, signer = secret) => issueCredential({ secret: signer, subject, rights: ["admin"] });
const [ada, bob] = [await tokenOf("ada"), await tokenOf("bob")];

/** A client whose function returns `login.token`. `network` may change the login, and break the request. */
function clientOf(cluster: Cluster, token: string, network = (pass, _url: string) => pass()) {
  const [login, presented] = [{ token }, new Set<string>()];
  const through = (url: string, init: RequestInit) => {
    presented.add(new Headers(init.headers).get("authorization")?.slice("Bearer ".length) ?? "");
    return network(() => fetch(url, init), url);
  };
  const client = edgeClient({
    cluster: cluster.urls,
    fetch: through,
    credential: () => login.token,
    silenceMs: 30_000,
  });
  return { ...client, login, presented };
}

async function refusedForSubject(call: Promise<unknown>) {
  const error = await rejection(call, "Unauthorized");
  assert.is(error.data.reason, "otherSubject");
  return error;
}

onPacedClock(test);
test.after.each(cleanUp);

test("no kind of call is repeated as another user or as nobody, alone or in a batch", async () => {
  const cluster = await Cluster.ready(["a"], { secret, machines: builtInMachines });
  const calls = [
    ({ kv }) => kv.increment({ key: "n" }),
    ({ kv }) => kv.get("n"),
    ({ machine }) => machine("kv").get("n"),
    ({ jobs }) => jobs.add("q", 1),
    ({ jobs }) => jobs.schedule("s", { queue: "q", everyMs: 60_000 }),
    ({ jobs }) => jobs.read("q", "j").next(),
    ({ commit }) => commit({ writes: [{ key: "k", value: "v" }] }),
    ({ locks }) => locks.request("l", () => {}),
  ];
  const faults = [() => Promise.reject(new TypeError("reset")), async () => new Response("", { status: 502 })];
  for (const [first, next] of [
    [ada, bob],
    [ada, ""],
    ["", bob],
  ])
    for (const fault of faults)
      for (const together of [...calls.map((call) => [call]), calls]) {
        const client = clientOf(cluster, first, () => {
          client.login.token = next;
          return fault();
        });
        await Promise.all(together.map((call) => refusedForSubject(call(client))));
        assert.equal([...client.presented], [first]);
      }
});

test("a call keeps the user who was signed in when it was made, and the next call has its own", async () => {
  const client = clientOf(await Cluster.ready(["a"], { secret, machines: builtInMachines }), ada);
  const calls = [client.kv.increment({ key: "n" }), client.jobs.add("q", 1), client.locks.request("l", async () => {})];
  client.login.token = bob;
  await Promise.all(calls);
  assert.equal([...client.presented], [ada]);
  await client.kv.get("n");
  assert.equal([...client.presented], [ada, bob]);
});

test("a command whose answer was lost has an unknown outcome, and has run once", async () => {
  const cluster = await Cluster.ready(["a"], { secret, machines: builtInMachines });
  const client = clientOf(cluster, ada, async (pass) => {
    await (await pass()).text();
    client.login.token = bob;
    throw new TypeError("reset");
  });
  assert.ok((await refusedForSubject(client.kv.increment({ key: "n" }))).outcomeUnknown);
  assert.is((await clientOf(cluster, ada).kv.increment({ key: "n" })).value, 2);
});

test("a refused credential is replaced only by one of its subject", async () => {
  const cluster = await Cluster.ready(["a"], { secret, machines: builtInMachines });
  const outdated = await tokenOf("ada", "fedcba9876543210".repeat(4));
  const putWith = (next: string) => {
    const client = clientOf(cluster, outdated, (pass) => {
      client.login.token = next;
      return pass();
    });
    return client.kv.put({ key: "k", value: "v" });
  };
  assert.not((await refusedForSubject(putWith(bob))).outcomeUnknown);
  await putWith(ada);
});

test("a held lock is not renewed, and a stream does not go on, as the next user", async () => {
  const client = clientOf(await Cluster.ready(["a"], { secret, machines: builtInMachines }), ada, async (pass, url) => {
    const response = await pass();
    if (url.includes("wait=false")) client.login.token = bob;
    return response;
  });
  await client.jobs.add("q", 1, { id: "j" });
  await client.locks.request("l", { ttlMs: 600_000 }, async (lock) => {
    await refusedForSubject(Array.fromAsync(client.jobs.read("q", "j")));
    await refusedForSubject(lock.renew());
  });
  assert.equal([...client.presented], [ada]);
});

test.run();
