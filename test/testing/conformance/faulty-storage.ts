// A storage written from the plug-in guide alone, into which one named fault can be planted.
import { ViewstampError } from "../../../src/kernel/protocol/errors.ts";

const empty = () => ({ state: { base: { vid: 0, seqno: 0 }, entries: [] }, chunks: [], drafts: {}, isLocked: false });
const same = (one, other) => one.vid === other.vid && one.seqno === other.seqno;

/** `delay` decides when a call is performed. A storage performs one at a time. */
export function fixtureWith(fault?: string, delay = async () => {}) {
  const freshData = () => {
    const disk = empty();
    return () => storageOn(disk, (name) => name === fault, delay);
  };
  return { freshData, crash: (storage) => storage.crash() };
}

function contains({ base, entries }, at, has) {
  const known = has("overlooks the old base") && entries.length > 0 ? entries : [base, ...entries];
  return known.some((one) => (has("finds a position by seqno alone") ? one.seqno === at.seqno : same(one, at)));
}

function isHigher(ballot, old, has) {
  if (old === undefined || has("lowers a promise")) return true;
  if (ballot.round === old.round)
    return has("takes the last of equal rounds") || (!has("takes the first of equal rounds") && ballot.node > old.node);
  return has("compares rounds as text") ? `${ballot.round}` > `${old.round}` : ballot.round > old.round;
}

function storedEntry(entry, has) {
  if (has("cuts entries at 64 KiB")) return { ...entry, bytes: entry.bytes.slice(0, 65_535) };
  if (has("keeps times in 32 bits")) return { ...entry, time: entry.time | 0 };
  if (has("keeps indexes in 32 bits")) return { ...entry, seqno: entry.seqno | 0 };
  return has("gives bodies as lists") ? { ...entry, body: [...entry.body] } : entry;
}

function apply(state, { kind, ...record }, has) {
  const raise = (ballot) => isHigher(ballot, state.promised, has) && Object.assign(state, { promised: ballot });
  const drop = (isDropped) => {
    let left = has(`drops 1,000 entries at ${kind}`) ? 1000 : Infinity;
    state.entries = state.entries.filter((entry) => !isDropped(entry) || left-- <= 0);
  };
  switch (kind) {
    case "view":
      state.view = record.view;
      for (const field of ["promised", "accepted"]) if (!has(`keeps ${field} at a view`)) state[field] = undefined;
      if (has("clears level at any view") || (state.level?.vid < record.view.vid && !has("keeps level at a view")))
        state.level = undefined;
      return;
    case "promised":
      if (has("clears accepted at a promise")) state.accepted = undefined;
      return raise(record.ballot);
    case "accepted":
      state.accepted = record.accepted;
      return has("accepts without a promise") || raise(record.accepted.ballot);
    case "append": {
      const taken = has("appends 1,000 entries at most") ? record.entries.slice(0, 1000) : record.entries;
      return state.entries.push(...taken.map((entry) => storedEntry(entry, has)));
    }
    case "truncate":
      return drop(({ seqno }) => seqno > record.seqno - Number(has("truncates one too many")));
    case "base": {
      const through = contains(state, record.at, has) ? record.at.seqno : Infinity;
      state.base = record.at;
      return drop(({ seqno }) => seqno <= through - Number(has("keeps the entry at base")));
    }
    default:
      if (has(`keeps the first ${kind}`)) state[kind] ??= record;
      else state[kind] = has("merges records") ? { ...state[kind], ...record } : record;
  }
}

function load(disk, has) {
  const state = has("does not store the missing base") ? { ...disk.state } : disk.state;
  const { snapshot, identity, view } = state;
  if (snapshot && !contains(state, snapshot.at, has)) apply(state, { kind: "base", at: snapshot.at }, has);
  const ends = {
    entries: state.entries.length > 0,
    "a snapshot": snapshot,
    membership: view?.members.some(({ incarnation }) => incarnation === identity?.incarnation),
  };
  if (Object.entries(ends).some(([end, isSo]) => isSo && !has(`keeps setAside despite ${end}`)))
    state.setAside = undefined;
  const loaded = { ...state, entries: state.entries.slice(0, has("loads 5,000 entries at most") ? 5000 : undefined) };
  const key = ({ seqno }) => `${seqno}`.padStart(3, "0");
  if (has("sorts entries by three digits")) loaded.entries.sort((a, b) => (key(a) < key(b) ? -1 : 1));
  if (has("reports setAside once")) state.setAside = undefined;
  if (has("gives null for no view")) loaded.view ??= null;
  return loaded;
}

function storageOn(disk, has, delay) {
  let phase = "new";
  let queue = Promise.resolve();
  const buffered = [];
  const flush = () => {
    for (const record of buffered.splice(0)) apply(disk.state, record, has);
  };
  const later = (done, act) => {
    queue = queue
      .then(delay)
      .then(act)
      .then((value) => done(has("succeeds with null") ? null : undefined, value), done);
  };
  const whileOpen = (done, act) => {
    if (phase === "new" && has("refuses inside the call")) return done(new Error("not open"));
    later(done, () => {
      if (phase !== "open" && !has(`works when ${phase}`)) throw new Error(`the storage is ${phase}`);
      return act();
    });
  };
  const release = () => {
    if (phase === "open" && !has("keeps the lock")) disk.isLocked = false;
    phase = "closed";
  };
  return {
    crash: release,
    open: (done) =>
      later(done, () => {
        if (disk.isLocked && !has("has no lock"))
          throw new ViewstampError(has("has another code for the lock") ? "StorageFailed" : "DataInUse", "locked");
        [disk.isLocked, phase] = [true, "open"];
        return load(disk, has);
      }),
    write(records, done) {
      if (has("acknowledges inside the call")) done(undefined);
      const acknowledge = (error) => {
        if (has("acknowledges large writes last") && records[0]?.entries?.[0]?.body.length > 10_000)
          return void queue.then(() => done(error));
        done(error);
        if (has("acknowledges twice")) done(error);
      };
      whileOpen(acknowledge, () => {
        buffered.push(...records);
        if (has("groups records by kind")) buffered.sort((a, b) => a.kind.localeCompare(b.kind));
        if (!has("buffers until close")) flush();
      });
    },
    recordResult: (record, _sync, done) =>
      whileOpen(done, () => {
        disk.state.result = (has("keeps the first result") && disk.state.result) || record;
      }),
    writeSnapshot(at) {
      if (has("deletes the old chunks first")) disk.chunks = [];
      if (!has("reuses unfinished chunks")) disk.drafts = {};
      const chunks = has("overwrites chunks in place") ? disk.chunks : (disk.drafts[at.seqno] ??= []);
      let [count, isAborted] = [0, false];
      const publish = () => {
        if (isAborted && !has("commits after abort")) throw new Error("aborted");
        disk.chunks = has("sorts chunks as text")
          ? Object.keys(chunks)
              .sort()
              .map((index) => chunks[index])
          : chunks;
        disk.state.snapshot = { at, chunks: count };
      };
      const add = (chunk) => {
        chunks[count++] = chunk.slice(0, has("cuts chunks at 64 KiB") ? 65_535 : undefined);
        if (has("publishes before commit")) publish();
      };
      return {
        write: (chunk, done) => whileOpen(done, () => add(chunk)),
        commit: (done) => whileOpen(done, publish),
        abort() {
          isAborted = true;
          if (has("deletes all chunks at abort")) disk.chunks = [];
        },
      };
    },
    readSnapshotChunk: (at, index, done) =>
      whileOpen(done, () => {
        const chunk = same(at, disk.state.snapshot.at) || has("reads at any position") ? disk.chunks[index] : undefined;
        if (chunk || has("reads a missing chunk")) return has("gives chunks as lists") ? [...chunk] : chunk;
        if (has("stops after a failed read")) release();
        throw new Error("no such chunk");
      }),
    setAside: (reason, clusterId, done) =>
      whileOpen(done, () => {
        const { snapshot } = has("leaves the snapshot at setAside") ? disk.state : {};
        Object.assign(disk, empty());
        Object.assign(disk.state, { snapshot, setAside: { reason, clusterId } });
        if (!has("stays open after setAside")) release();
      }),
    close(done) {
      if (has("closes before pending writes")) release();
      later(done, () => {
        if (phase === "closed" && has("fails a second close")) throw new Error("closed");
        flush();
        release();
      });
    },
  };
}
