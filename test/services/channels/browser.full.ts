// Channels in Chromium, with a credential for one channel.
import { once } from "node:events";
import { createServer } from "node:http";
import { dirname } from "node:path";
import { build } from "esbuild";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret, issueCredential, memoryStorage, startReplica } from "../../../mod.ts";
import { kv } from "../../../src/entry/kv.ts";
import { webSocket } from "../../../transports/websocket.ts";
import { buildCheckout } from "../../compat/release.ts";
import { launchChromium } from "../../harness/chromium.ts";
import { PATIENT_CLIENT, PATIENT_NODE } from "../../harness/patient.ts";
import { within } from "../../harness/within.ts";

const contents = `
  import { createChannels } from "viewstamp/channels";
  import { connect } from "viewstamp/client";
  import { kv } from "viewstamp/kv";
  globalThis.run = async (options) => {
    const channels = createChannels(await connect({ ...options, machine: kv }));
    const [heard, both] = [[], Promise.withResolvers()];
    await channels.subscribe("room", (message) => heard.push(message) === 2 && both.resolve());
    await Promise.all([channels.publish("room", { id: 7 }), channels.publish("room", Uint8Array.of(8)), both.promise]);
    return [heard[0], [...heard[1]], await channels.publish("other", 1).catch(({ code }) => code)];
  };`;

test("a page publishes and subscribes", async () => {
  const stdin = { contents, resolveDir: dirname((await buildCheckout()).cli) };
  const { outputFiles } = await build({ stdin, bundle: true, write: false, tsconfigRaw: {} });
  const secret = generateSecret();
  const credential = await issueCredential({ secret, subject: "page", rights: ["kv:write:channel/room/*"] });
  await using site = createServer((_, response) => response.end("<!doctype html>")).listen(0, "127.0.0.1");
  await once(site, "listening");
  const origin = `http://127.0.0.1:${site.address().port}`;
  await using node = await startReplica({
    id: "a",
    cluster: { a: "ws://127.0.0.1:0" },
    machine: kv,
    storage: memoryStorage(),
    secret,
    ...PATIENT_NODE,
    transport: webSocket({ origins: [origin] }),
  });
  await using browser = await launchChromium();
  const page = await browser.newPage();
  await page.goto(origin);
  await page.addScriptTag({ content: outputFiles[0].text });
  const result = page.evaluate((options) => globalThis.run(options), {
    ...PATIENT_CLIENT,
    cluster: [node.url],
    credential,
  });
  assert.equal(await within("the page's messages", result), [{ id: 7 }, [8], "Forbidden"]);
});

test.run();
