// The application of open.ts. It measures its start or, given the port of a Redis, takes turns with that.
import { mkdtempSync } from "node:fs";

const [redisPort, roundCount, turnMs] = process.argv.slice(2);
const value = "x".repeat(100);
const bare = process.memoryUsage().rss;
const addedMiB = () => (process.memoryUsage().rss - bare) / 2 ** 20;

async function timed(work) {
  const began = performance.now();
  return [await work(), performance.now() - began];
}

async function perSecond(put, inFlight) {
  const end = performance.now() + Number(turnMs);
  let count = 0;
  const loop = async () => {
    while (performance.now() < end) await put(`key-${count++ % 1000}`);
  };
  const [, ms] = await timed(() => Promise.all(Array.from({ length: inFlight }, loop)));
  return (1000 * count) / ms;
}

const [{ open }, importMs] = await timed(() => import("viewstamp"));
const [app, openMs] = await timed(() => open({ data: mkdtempSync("data-") }));
const put = (key) => app.kv.put({ key, value });
const [, putMs] = await timed(() => put("first"));

if (redisPort === undefined) {
  console.log(
    JSON.stringify({ "import, ms": importMs, "open, ms": openMs, "first put, ms": putMs, "added MiB": addedMiB() }),
  );
} else {
  const redis = new (await import("ioredis")).Redis({ host: "127.0.0.1", port: Number(redisPort) });
  const rounds = Array.from({ length: 1 + Number(roundCount) }, () => ({}));
  for (const round of rounds) {
    for (const inFlight of [64, 1]) {
      const [ours, theirs] = [
        await perSecond(put, inFlight),
        await perSecond((key) => redis.set(key, value), inFlight),
      ];
      round[`${inFlight} in flight, puts/s`] = ours;
      round[`${inFlight} in flight, Redis`] = theirs;
      round[`${inFlight} in flight, ratio`] = ours / theirs;
    }
    round["added MiB under load, with ioredis"] = addedMiB();
  }
  // The first round warms up.
  console.log(JSON.stringify(rounds.slice(1)));
  redis.disconnect();
}
await app.close();
