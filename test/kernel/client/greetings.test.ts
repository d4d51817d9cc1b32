// A link tries its credentials, and the machines that it may name, in turn.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { CREDENTIAL_SEPARATOR } from "../../../src/kernel/client/connection/credential.ts";
import { obey, ScriptedCluster, watch } from "./scripted-cluster.ts";

const NAMES = ["x", "y", "z"];
const subsets = (names) => names.reduce((all, name) => all.flatMap((one) => [one, [...one, name]]), [[]]);
const refusal = (code) => ({ accepted: false, code, text: "refused" });

/** A credential is the name of its secret and a number. */
function securedNode(world, secrets) {
  const node = world.node("a", { welcome: { protocol: 2 } });
  const accepts = (credential) => /^\w\d+$/.test(credential) && secrets.includes(credential[0]);
  node.expiresInMs = 4000;
  node.greet = ({ authentication }) =>
    accepts(new TextDecoder().decode(authentication)) ? undefined : refusal("Unauthorized");
  node.answer = (message, end) =>
    message.type === "authenticate" && !accepts(message.credential)
      ? [{ type: "declined", xid: message.xid, code: "UNAUTHORIZED", outcomeUnknown: false, text: "refused" }]
      : obey(message, end);
  return node;
}

test("a client gets in, and renews on the same connection, exactly if it shares a secret with the node", async () => {
  for (const ours of subsets(NAMES).slice(1))
    for (const theirs of subsets(NAMES)) {
      const world = new ScriptedCluster();
      const node = securedNode(world, theirs);
      let issued = 0;
      const credential = () => ours.map((secret) => `${secret}${++issued}`).join(CREDENTIAL_SEPARATOR);
      const client = world.client({ credential });
      const first = watch(client.openSession());
      await world.settle();
      const common = ours.findIndex((secret) => theirs.includes(secret));
      const [found, story] = [[first.error?.code, node.dials.length], `${ours} at ${theirs}`];
      assert.equal(found, common < 0 ? ["Unauthorized", ours.length] : [undefined, common + 1], story);
      if (common >= 0) {
        await world.clock.advance(20_000);
        const later = watch(client.ask("m", "get", 1));
        await world.settle();
        assert.equal([later.state, client.session?.id, node.dials.length], ["resolved", "1.7", common + 1], story);
      }
      watch(client.close());
      await world.settle();
      assert.equal([world.clock.timers, node.open.length], [0, 0], story);
    }
});

test("a credential that was read from a UTF-16 file is presented once", async () => {
  const world = new ScriptedCluster();
  const node = securedNode(world, ["x"]);
  const call = watch(world.client({ credential: Buffer.from("y1.or.z2", "utf16le").toString() }).openSession());
  await world.settle();
  assert.equal([call.error?.code, node.dials.length], ["Unauthorized", 1]);
});

test.run();
