import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret } from "../../mod.ts";
import { CREDENTIAL_SEPARATOR } from "../../src/client/connection/credential.ts";
import { offerOf } from "../../src/host/offer.ts";
import { credentialsFrom } from "../../src/host/reach.ts";
import { nodeSettingsOf } from "../../src/host/settings.ts";
import { Sharing } from "../../src/host/sharing.ts";
import { Child } from "../harness/child.ts";
import { until } from "../harness/until.ts";
import { PROCESS_START_MS, within } from "../harness/within.ts";
import { getRuntime, root } from "../runtimes.ts";
import { newDirectory } from "./support.ts";

test("while a directory has no owner, a process has a credential for each secret of the last one", async () => {
  const [data, old, fresh] = [newDirectory(), generateSecret(), generateSecret()];
  const startOwner = async (secret) => {
    const owner = new Child("owner", getRuntime("node"), join(root, "test/host/member.ts"), [
      JSON.stringify({ data, secret }),
    ]);
    owner.say({});
    await within(
      "the owner serves",
      owner.waitFor(({ role }) => role === "node"),
    );
    return () => {
      owner.signal("SIGKILL");
      return owner.exited;
    };
  };
  const killFirst = await startOwner(old);
  const offer = offerOf(nodeSettingsOf({ data }));
  const sharing = new Sharing({ directory: data, offer, take: async () => undefined, warn() {} });
  await sharing.join(PROCESS_START_MS);
  const [credentials, first] = [credentialsFrom(data, sharing.lender), sharing.lender.about];
  await killFirst();
  const killSecond = await startOwner([old, fresh]);
  await until("the process has met the second owner", () => sharing.lender.about !== first);
  await killSecond();
  await sharing.leave();
  assert.is((await credentials()).split(CREDENTIAL_SEPARATOR).length, 2);
});

test.run();
