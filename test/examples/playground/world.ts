// The real state of the playground's cluster, worked out from the probe's events. Shares no code with the playground.

export const IDS = ["a", "b", "c", "d", "e"];
export const idsOf = (view) => view.members.map(({ id }) => id);
export const nameOf = ({ round, node }) => `(${round}, ${node})`;
export const stampOf = ({ vid, seqno }) => `${vid}.${seqno}`;

export class World {
  dead = new Set();
  paused = new Set();
  cutOff = new Set();
  far = new Set();
  /** By number, the decided views. */
  views = [];
  disks = Object.fromEntries(IDS.map((id) => [id, { view: undefined, log: [], hasRestarted: false }]));
  /** Each stored promise and acceptance, in order. */
  votes = [];
  /** Each entry that any disk has ever had, with its node. */
  appended = [];
  /** The routes on which a message arrived although a fault blocked them. */
  leaks = [];

  constructor({ events, statuses, clients }) {
    Object.assign(this, { events, statuses, clients });
    for (const [at, { action, routes, id, record }] of events.entries()) {
      if (record) this.#store(id, record, at);
      if (!action) continue;
      this.#act(action);
      this.leaks.push(...Object.keys(routes).filter((route) => !this.isLinked(...route.split(" "))));
    }
    this.newest = this.views.at(-1);
    this.running = IDS.filter((id) => this.conditionOf(id) === "running");
    this.majority = this.running.filter((id) => this.groupOf(id).length >= 3);
    this.highestToken = Math.max(...clients.map(({ lastToken }) => lastToken));
    this.writes = events
      .flatMap(({ write }) => write ?? [])
      .map((write, at, all) => {
        return { ...write, isAccepted: all.slice(0, at).every(({ token }) => token <= write.token) };
      });
  }

  conditionOf(id) {
    return this.dead.has(id) ? "dead" : this.paused.has(id) ? "paused" : "running";
  }

  /** By the network alone. A name that is no node's is a client's. */
  isLinked(one, other) {
    const isFar = (name) => this.far.has(IDS.includes(name) ? name : "clients");
    return [one, other].every((id) => !this.paused.has(id) && !this.cutOff.has(id)) && isFar(one) === isFar(other);
  }

  groupOf(id) {
    return this.running.includes(id) ? this.running.filter((one) => one === id || this.isLinked(id, one)) : [];
  }

  /** Whether the newest view's primary says that it takes requests, and all its members can answer. */
  get canCommit() {
    const status = this.statuses[this.newest?.primary];
    return (
      status?.active && status.vid === this.newest.vid && idsOf(this.newest).every((id) => this.majority.includes(id))
    );
  }

  client(name) {
    return this.clients.find((one) => one.name === name);
  }

  arrivals(type) {
    return this.events.flatMap(({ from, to, message }, at) =>
      message?.type === type ? { from, to, at, ...message } : [],
    );
  }

  #act({ type, id, farSide }) {
    if (type === "kill") this.dead.add(id);
    if (type === "restart" && this.dead.delete(id)) this.disks[id].hasRestarted = true;
    if (type === "pause" && IDS.includes(id) && !this.dead.has(id)) this.paused.add(id);
    if (type === "resume" || type === "kill") this.paused.delete(id);
    if (type === "cutOff") this.cutOff.add(id);
    if (type === "reconnect") this.cutOff.delete(id);
    if (type === "partition") this.far = new Set(farSide);
    if (type === "move" && !this.far.delete(id)) this.far.add(id);
    if (this.far.size === 6) this.far.clear();
  }

  #store(id, { kind, view, entries, seqno, instance, ballot, accepted }, at) {
    const disk = this.disks[id];
    if (kind === "view") {
      Object.assign(disk, { view, hasRestarted: false });
      this.views[view.vid] ??= { ...view, decider: id };
    }
    if (kind === "append") {
      disk.log.push(...entries);
      this.appended.push(...entries.map((entry) => ({ ...entry, id })));
    }
    if (kind === "truncate") disk.log = disk.log.filter((entry) => entry.seqno <= seqno);
    if (kind !== "promised" && kind !== "accepted") return;
    const name = nameOf(ballot ?? accepted.ballot);
    this.votes.push({ kind, id, at, vid: instance, name, value: accepted?.value, hasRestarted: disk.hasRestarted });
  }
}
