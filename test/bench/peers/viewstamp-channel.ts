// Our side of channels.ts. It is bundled before use, like viewstamp-client.ts.
import { open } from "../../../src/entry/app.ts";
import { createChannels } from "../../../src/entry/channels.ts";

export async function connectChannel(cluster: string[], listener: (message: unknown) => void) {
  const [subscriber, publisher] = [await open({ cluster }), await open({ cluster })].map(({ kv }) =>
    createChannels(kv),
  );
  await subscriber.subscribe({ prefix: "bench" }, listener);
  return (channel: string, message: unknown) => publisher.publish(channel, message);
}
