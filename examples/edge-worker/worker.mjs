import { edgeClient } from "viewstamp/edge";

// One client serves all requests, so that the cluster can forget the answers that this client has received.
let client;

export default {
  async fetch(request, env) {
    if (request.method !== "POST") return new Response("Send a POST to add 1 to the counter.\n", { status: 405 });
    client ??= edgeClient({ cluster: env.VIEWSTAMP_CLUSTER, credential: env.VIEWSTAMP_CREDENTIAL });
    if (new URL(request.url).pathname === "/many") return Response.json(await writeMany(env));

    return client.locks.request("counter", async (lock) => {
      const count = Number((await client.kv.get("counter"))?.value ?? 0) + 1;
      // The write is fenced: it rejects with `Fenced` if this request has lost the lock since it read the counter.
      await client.commit({ holding: [lock], writes: [{ key: "counter", value: `${count}` }] });
      return Response.json({ count, token: `${lock.token}` });
    });
  },
};

/** Calls that begin together share subrequests. This function has a client of its own only to count them. */
async function writeMany(env) {
  let subrequests = 0;
  const { kv } = edgeClient({
    cluster: env.VIEWSTAMP_CLUSTER,
    credential: env.VIEWSTAMP_CREDENTIAL ?? "",
    fetch(url, init) {
      subrequests++;
      return fetch(url, init);
    },
  });
  const writes = await Promise.all(Array.from({ length: 200 }, () => kv.increment({ key: "many" })));
  return { writes: writes.length, subrequests };
}
