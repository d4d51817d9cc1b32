// A secured node of the last release demands the admin right for a commit, which it does not know.
import { test } from "uvu";
import { generateSecret, issueCredential, memoryStorage } from "../../mod.ts";
import { open } from "../../src/entry/app.ts";
import { buildRelease } from "../compat/release.ts";
import { freePorts } from "../harness/ports.ts";
import { rejection } from "../harness/rejection.ts";

const old = await buildRelease("0.3.0");

test("a commit to a secured 0.3.0 node asks for an upgrade, not for a right", async () => {
  const secret = generateSecret();
  const url = `ws://127.0.0.1:${(await freePorts(1))[0]}`;
  const machines = [old.locks, old.kv];
  await using _node = await old.startReplica({
    id: "a",
    cluster: { a: url },
    storage: memoryStorage(),
    machines,
    secret,
  });
  const credential = await issueCredential({ secret, subject: "s", rights: ["kv:write:*"] });
  await using app = await open({ cluster: [url], credential });
  await app.kv.put({ key: "k", value: "v" });
  await rejection(app.commit({ writes: [{ key: "k", value: "v" }] }), "WrongMachine");
});

test.run();
