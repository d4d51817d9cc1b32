import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret } from "../../../mod.ts";
import { offerOf } from "../../../src/hosting/host/offer.ts";
import { credentialsFrom } from "../../../src/hosting/host/reach.ts";
import { nodeSettingsOf } from "../../../src/hosting/host/settings.ts";
import { Sharing } from "../../../src/hosting/host/sharing.ts";
import { CREDENTIAL_SEPARATOR } from "../../../src/kernel/client/connection/credential.ts";
import { until } from "../../harness/until.ts";
import { HANG_MS } from "../../harness/within.ts";
import { killMembers, startMember } from "./members.ts";
import { newDirectory } from "./support.ts";

test.after.each(killMembers);

test("while a directory has no owner, a process has a credential for each secret of the last one", async () => {
  const [data, old, fresh] = [newDirectory(), generateSecret(), generateSecret()];
  await startMember({ data, secret: old });
  const offer = offerOf(nodeSettingsOf({ data }));
  const sharing = new Sharing({ directory: data, offer, take: async () => undefined, warn() {} });
  await sharing.join(HANG_MS);
  const [credentials, first] = [credentialsFrom(data, sharing.lender), sharing.lender.about];
  await killMembers();
  await startMember({ data, secret: [old, fresh] });
  await until("the process has met the second owner", () => sharing.lender.about !== first);
  await killMembers();
  await sharing.leave();
  assert.is((await credentials()).split(CREDENTIAL_SEPARATOR).length, 2);
});

test.run();
