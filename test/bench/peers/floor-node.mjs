// The floor: the least that three Node processes can do for one replicated, durable write, with no protocol, checks or
// recovery. The first node writes a frame of puts, sends it to the other two, and answers when all three have synced
// it.
//
//   node floor-node.mjs PORT [BACKUP_PORT BACKUP_PORT]
import { fdatasyncSync, fsyncSync, openSync, writeSync } from "node:fs";
import { WebSocket, WebSocketServer } from "ws";

const [port, ...backupPorts] = process.argv.slice(2).map(Number);
const FILE_BYTES = 32 << 20;
const ACK = Buffer.of(1);
const store = new Map();

// Overwriting zeros spares each sync the file system's journal.
const file = openSync("log.bin", "w");
for (let filled = 0; filled < FILE_BYTES;) filled += writeSync(file, Buffer.alloc(64 << 10));
fsyncSync(file);
let offset = 0;
const queue = [];

function persist(frame, done) {
  if (queue.push({ frame, done }) === 1) setImmediate(commit);
}

function commit() {
  const batch = queue.splice(0);
  const bytes = batch.length === 1 ? batch[0].frame : Buffer.concat(batch.map(({ frame }) => frame));
  if (offset + bytes.length > FILE_BYTES) offset = 0;
  offset += writeSync(file, bytes, 0, bytes.length, offset);
  fdatasyncSync(file);
  for (const { done } of batch) done();
}

/** A put is the length of its key, the length of its value, and both texts. */
function apply(frame) {
  for (let at = 0; at < frame.length;) {
    const valueAt = at + 2 + frame[at];
    const end = valueAt + frame[at + 1];
    store.set(frame.latin1Slice(at + 2, valueAt), frame.latin1Slice(valueAt, end));
    at = end;
  }
}

function dial(to, connected) {
  const socket = new WebSocket(`ws://127.0.0.1:${to}`);
  socket.on("open", () => connected(socket)).on("error", () => setTimeout(dial, 20, to, connected));
}

const backups = await Promise.all(backupPorts.map((to) => new Promise((resolve) => dial(to, resolve))));
const waiting = [];
const synced = [0, 0, 0];
let answered = 0;

function acknowledged(node) {
  synced[node]++;
  for (; answered < Math.min(...synced); answered++) {
    const { socket, frame } = waiting.shift();
    apply(frame);
    socket.send(ACK);
  }
}

function asPrimary(socket, frame) {
  waiting.push({ socket, frame });
  for (const backup of backups) backup.send(frame);
  persist(frame, () => acknowledged(0));
}

function asBackup(socket, frame) {
  persist(frame, () => {
    socket.send(ACK);
    apply(frame);
  });
}

const received = backups.length > 0 ? asPrimary : asBackup;
for (const [index, backup] of backups.entries()) backup.on("message", () => acknowledged(index + 1));
new WebSocketServer({ host: "127.0.0.1", port }).on("connection", (socket) => {
  socket.on("error", () => {}).on("message", (frame) => received(socket, frame));
});
