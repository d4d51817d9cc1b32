import { test } from "uvu";
import * as assert from "uvu/assert";
import { offerOf } from "../../../src/hosting/host/offer.ts";
import { nodeSettingsOf } from "../../../src/hosting/host/settings.ts";
import { Sharing } from "../../../src/hosting/host/sharing.ts";
import { newDirectory } from "./support.ts";

// A session that outlasts its handle dials for each renewal, so a wait there would cost the callback its lock.
test("a dial waits for a directory's next node only while the handle looks for one", async () => {
  const data = newDirectory();
  const offer = offerOf(nodeSettingsOf({ data }));
  const sharing = new Sharing({ directory: data, offer, take: async () => undefined, warn() {} });
  const waits = (): boolean => {
    const connection = sharing.dial({ opened() {}, received() {}, closed() {} });
    const { dialing = "" } = connection;
    connection.close("done");
    return dialing.includes("take over");
  };
  assert.ok(waits());
  await sharing.leave();
  assert.not(waits());
});

test.run();
