import { startReplica } from "viewstamp/kernel";
import { locks } from "viewstamp/locks";
import { fileStorage } from "viewstamp/storage/file";
import { webSocket } from "viewstamp/transports/websocket";
import { cluster } from "./cluster.mjs";

const id = process.argv[2];
const say = (text) => console.log(`${id}: ${text}`);

function observer({ event, ...details }) {
  if (event === "view") say(`view ${details.view.vid} has ${details.view.members.map((member) => member.id)}`);
  if (event === "active") say("I am the primary");
  if (event === "following") say("I am a backup");
  if (event === "suspected") say(`I suspect ${details.id}`);
  if (event === "joining") say("I ask to join");
}

const replica = await startReplica({
  id,
  cluster,
  machine: locks,
  transport: webSocket(),
  storage: fileStorage(`data/${id}`),
  observer,
});

// `stop` tells the other nodes first, so they need not detect a failure.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => replica.stop());
say(`I am process ${process.pid}`);

// A node also stops by itself, for example when its disk fails.
const failure = await replica.stopped;
if (failure) throw failure;
say("I have stopped");
