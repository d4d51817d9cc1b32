import { connect, open } from "viewstamp";
import { createAdapter } from "viewstamp/adapters/socket.io";
import { createChannels } from "viewstamp/channels";
import { kv } from "viewstamp/kv";
import { compiles, type Same, yes } from "./support.ts";

interface Messages {
  orders: { id: number };
  "files/new": Uint8Array;
  [room: `rooms/${string}`]: string;
}

compiles("a type argument maps names to messages", async () => {
  const app = await open({ cluster: "a:1" });
  const channels = createChannels<Messages>(app.kv);
  await channels.publish("rooms/7", "hello");
  await app.commit({ writes: [channels.toWrite("orders", { id: 7 })] });
  await channels.subscribe("orders", (_order) => yes<Same<typeof _order, { id: number }>>());
  await channels.subscribe({ prefix: "rooms/eu/" }, (_text) => yes<Same<typeof _text, string>>());
  await channels.subscribe({ prefix: "files/" }, (_, _from) => yes<Same<typeof _from.channel, "files/new">>());
  await channels.subscribe({ prefix: "" }, (_any) => yes<Same<typeof _any, Messages[keyof Messages]>>());
  // @ts-expect-error: this is the message of another channel
  await channels.publish("orders", "hello");
  // @ts-expect-error: there is no such channel
  channels.toWrite("order", { id: 7 });
  // @ts-expect-error: there is no such channel
  await channels.subscribe("order", () => {});
});

compiles("without one, any client of kv publishes anything", async () => {
  const client = await connect({ cluster: ["ws://a:1"], machine: kv });
  const channels = createChannels(client, { prefix: "events/" });
  await channels.publish("any", [1]);
  await channels.subscribe({ prefix: "a" }, (_message, _from) => {
    yes<Same<[typeof _message, typeof _from.channel], [unknown, string]>>();
  });
  createAdapter(client, { onGap: (namespace) => namespace.length });
  // @ts-expect-error: it takes app.kv
  createAdapter(await open({ cluster: "a:1" }));
});
