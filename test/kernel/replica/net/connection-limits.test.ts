// What a connection gets before its handshake ends, and how long and how many clients may stay.
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Security } from "../../../../src/kernel/auth/security.ts";
import { encodeHello } from "../../../../src/kernel/protocol/codec/hello-codec.ts";
import type { ListenOptions } from "../../../../src/kernel/protocol/transport.ts";
import { withinOpenFiles } from "../../../../src/kernel/replica/net/connection-limits.ts";
import { helloFrom, helloOfClient, Stage, Visitor, visit } from "../stories.ts";

const WANTED = { maxClients: 10_000, maxPendingHandshakes: 10_000 };

test("clients and pending handshakes leave descriptors for peers and storage", () => {
  for (const files of [128, 256, 1024, 4096, 20_000]) {
    const { maxClients, maxPendingHandshakes } = withinOpenFiles(WANTED, files, 5);
    assert.ok(maxClients + maxPendingHandshakes <= files - 100, `${files} files`);
    assert.ok(maxPendingHandshakes >= 8 && maxClients >= 20, `${files} files`);
  }
  assert.equal(withinOpenFiles(WANTED, 1024, 3), { maxClients: 815, maxPendingHandshakes: 117, maxOpenFiles: 1024 });
});

test("the limit on open files changes nothing when it is high or unknown", () => {
  assert.equal(withinOpenFiles(WANTED, 1_048_576, 3), { ...WANTED, maxOpenFiles: undefined });
  assert.equal(withinOpenFiles(WANTED, undefined, 3), WANTED);
});

test("the excess client and the log are told that open files are the cause; an operator still gets in", async () => {
  const stage = new Stage();
  await stage.start({}, { maxClients: 1, maxOpenFiles: 99 });
  await visit(stage);
  const reply = (await visit(stage)).reply();
  assert.match(reply.accepted ? "" : `${reply.code} ${reply.text}`, /^Overloaded .*99 open files.*ulimit -n/);
  assert.match(stage.of("rejected")[0]?.text ?? "", "99 open files");
  assert.ok((await visit(stage, helloOfClient({ machines: [] }))).reply().accepted);
});

test("the listener gets the handshake limits, which are lifted for accepted connections only", async () => {
  const stage = new Stage();
  let options: ListenOptions | undefined;
  const listen = stage.net.listen.bind(stage.net);
  stage.net.listen = (url, accept, given?: ListenOptions) => {
    options = given;
    return listen(url, accept);
  };
  await stage.start({}, { maxPendingHandshakes: 7 });
  assert.equal(options?.handshake, { maxBytes: 16 * 1024, timeoutMs: 2000, maxPending: 7 });
  const lifted: number[] = [];
  for (const [index, hello] of [helloOfClient(), helloOfClient({ clusterId: "c2" }), helloFrom("b", "b1")].entries()) {
    const visitor = new Visitor(stage, stage.setup.listen);
    Object.assign(visitor.connection.other!, { handshakeDone: () => lifted.push(index) });
    await stage.clock.advance(2);
    visitor.sendFrame(encodeHello(hello));
    await stage.clock.advance(4);
  }
  assert.equal(lifted, [0, 2]);
});

test("callers that vary their bad input get at most 100 log lines a minute", async () => {
  const stage = new Stage();
  await stage.start();
  const call = (index: number) => visit(stage, helloOfClient({ machines: [{ name: `m${index}`, versions: [1] }] }));
  for (let index = 0; index < 150; index++) await call(index);
  await call(0);
  await visit(stage, helloOfClient({ protocol: { least: 2, newest: 1 } }));
  assert.equal([stage.of("rejected").length, stage.of("cutOff").length], [100, 0]);
  await stage.clock.advance(60_000);
  await call(0);
  await call(150);
  assert.is(stage.of("rejected").length, 102);
  assert.match(stage.of("rejected")[100]?.text ?? "", "1 times since this was last logged");
});

test("a connection is closed a minute after its credential has expired", async () => {
  const expiresAt = 2 * 3_600_000;
  const verify: Security["verify"] = async () => ({ subject: "app", rights: [], expiresAt });
  const stage = new Stage();
  Object.assign(stage.core, { tickMs: 1e9 });
  stage.setup = { ...stage.setup, cluster: [], security: { allowAnonymous: false, verify } as Security };
  await stage.start();
  const client = await visit(stage, helloOfClient({ authentication: new Uint8Array(1) }));
  await stage.clock.advance(expiresAt + 59_000);
  assert.not(client.lost);
  await stage.clock.advance(1_000);
  assert.ok(client.lost);
  assert.is(stage.core.of("clientGone").length, 1);
});

test.run();
