/*
 * The log through view changes: commit by all members, shrink, takeover and admission. It assumes what views.pml checks,
 * that each number has one view. Any shrink or takeover may be decided at any time, so no timeout matters.
 *
 * A primary's log only grows within its view, so `view[v].entry` stands for every `invoke` of that view. Each may arrive
 * late, repeatedly or never. An acknowledgement is recorded at once, and the primary acts on it at any later time.
 *
 * `disk` is what the next crash leaves. A step writes at most one record and a sync may follow any step, so a crash can
 * leave any prefix of the unsynced records.
 */
#include "nodes.pml"
#define ANY_INDEX(step) :: step(0) :: step(1) :: step(2) :: step(3)

/* An entry is its view and a number that stands for its request. Index 0 of a log is the origin, and stays 0. */
#define entryOf(vid, request) ((vid) << 2 | (request))
#define vidOf(entry) ((entry) >> 2)
byte requests;

typedef Stored { byte vid = 1; byte last; byte entry[ENTRIES + 1] }
Stored memory[NODES];
Stored disk[NODES];
#define mine memory[me]

mtype = { following, syncing, serving };
mtype role[NODES] = following;

typedef View {
  byte members;
  byte primary;
  bool hasBegun;
  bool wasActive;
  byte start;
  byte last;
  byte entry[ENTRIES + 1];
  byte acked[IDENTITIES]; /* counts the origin too, so that 0 means "nothing yet" */
  byte admitted       /* the learner for which `accept` was sent, as a set */
}
View view[VIEWS + 1];
byte newest;
#define current view[mine.vid]
#define leads(node) (role[node] != following)
#define nodeOf(id) ((id) == 3 -> replaced : (id))

/* What clients may have been told, and the lowest view that committed it. */
byte committed[ENTRIES + 1];
byte committedIn[ENTRIES + 1];
hidden byte noEntryLost, membersInSync, oldest;

inline copy(from, to) {
  to.vid = from.vid; to.last = from.last;
  for (j : 1 .. ENTRIES) { to.entry[j] = from.entry[j] }
}
inline sync() { copy(mine, disk[me]) }

inline truncate(log, through) {
  log.last = through;
  for (j : log.last + 1 .. ENTRIES) { log.entry[j] = 0 }
}

inline leaveView() {
  when(leads(me), for (j : 0 .. IDENTITIES - 1) { current.acked[j] = 0 });
  role[me] = following
}

inline checkEntry(index, v) {
  check(noEntryLost, !view[v].wasActive || view[v].entry[index] == committed[index]);
#if CHECK_IN_SYNC
  for (j : 0 .. NODES - 1) {
    check(membersInSync, !has(view[v].members, identity(j)) || disk[j].entry[index] == committed[index])
  }
#endif
}

inline endStep() {
  /* After the last crash no write can be lost. */
  when(!mayCrash, for (i : 0 .. NODES - 1) { copy(memory[i], disk[i]) });
  for (i : 1 .. ENTRIES) { when(committed[i] != 0, for (k : committedIn[i] .. newest) { checkEntry(i, k) }) }
#if !REACH_TAKEOVER && !REACH_REJOIN
  /* A view that all nodes have durably left has no further effect. Forgetting it merges states. */
  oldest = newest;
  for (i : 0 .. NODES - 1) { when(disk[i].vid > 0, oldest = min(oldest, disk[i].vid)) }
  for (i : 0 .. NODES - 1) { when(memory[i].vid > 0, oldest = min(oldest, memory[i].vid)) }
  for (k : 1 .. oldest - 1) {
    view[k].members = 0; view[k].primary = 0; view[k].hasBegun = false; view[k].wasActive = false;
    view[k].start = 0; view[k].admitted = 0; truncate(view[k], 0)
  }
  for (i : 1 .. ENTRIES) { when(committed[i] != 0, committedIn[i] = max(committedIn[i], oldest)) }
#endif
  skip
}

/* Views */

inline begin() {
#if !LEAD_BEFORE_SYNC
  sync();
#endif
  role[me] = syncing;
  current.hasBegun = true; current.start = mine.last;
  for (j : 1 .. ENTRIES) { current.entry[j] = mine.entry[j] }
  current.last = mine.last
}

inline bootstrap(set) {
  d_step { newest == 0 && me == 0 -> newest = 1; view[1].members = set; begin() }
}

/* This node becomes the primary of some or all of the members. `others` selects among the two other nodes. */
#define incarnations(node) (only(node) | ((node) == replaced -> only(3) : 0))
#define chosen(others) (has(others, 0) * incarnations((me + 1) % NODES) | has(others, 1) * incarnations((me + 2) % NODES))
#define isKnown(v) (disk[0].vid == v || disk[1].vid == v || disk[2].vid == v)
inline shrinkOrTakeOver(others) {
  d_step {
#if PRIMARY_FROM_OUTSIDE
    newest > 0 && newest < VIEWS ->
#else
    has(view[newest].members, self) && newest < VIEWS && isKnown(newest) ->
#endif
    newest++;
    view[newest].members = only(self) | view[newest - 1].members & chosen(others);
    view[newest].primary = self;
    endStep()
  }
}

/* A proposal outlives its proposer, because another may adopt it. It may drop the member that is not the primary. */
inline decideAdmission(drops) {
  d_step {
    me == 0 && newest < VIEWS && view[newest].admitted != 0 ->
    newest++;
    view[newest].members = (drops -> only(view[newest - 1].primary) : view[newest - 1].members) | view[newest - 1].admitted;
    view[newest].primary = view[newest - 1].primary;
    endStep()
  }
}

/* A learner of the last view can no longer be admitted, so only members learn that view. */
inline learn(v) {
  d_step {
    v <= newest && v > mine.vid && view[v].members != 0 && (v < VIEWS || has(view[v].members, self)) ->
    leaveView();
    mine.vid = v;
    when(current.primary == self, begin());
    endStep()
  }
}

/* The primary */

/* The entry is sent before it is on the primary's own disk. */
inline append() {
  d_step {
#if APPEND_AFTER_PROPOSAL
    role[me] == serving && requests < ENTRIES ->
#else
    role[me] == serving && requests < ENTRIES && current.admitted == 0 ->
#endif
    requests++; mine.last++;
    mine.entry[mine.last] = entryOf(mine.vid, requests);
    current.last = mine.last; current.entry[mine.last] = mine.entry[mine.last];
    endStep()
  }
}

#define ackOf(id, index) ((current.acked[id] > index) << id)
#define holders(index) (only(self) | ackOf(0, index) | ackOf(1, index) | ackOf(2, index) | ackOf(3, index))
#if COMMIT_BY_MAJORITY
#define isReplicated(index) isMajority(holders(index), current.members)
#else
#define isReplicated(index) isSubset(current.members, holders(index))
#endif
#if COMMIT_BEFORE_OWN_SYNC
#define isDurable(index) true
#else
#define isDurable(index) (disk[me].last >= index)
#endif

/* The first commit covers the log that the view started with, and activates the view. */
inline commit(index) {
  d_step {
    leads(me) && index >= current.start && index <= mine.last && isDurable(index) && isReplicated(index) ->
    role[me] = serving; current.wasActive = true;
    k = index;
    for (i : 1 .. k) {
      check(noEntryLost, committed[i] == 0 || committed[i] == mine.entry[i]);
      committedIn[i] = (committed[i] == 0 -> mine.vid : min(committedIn[i], mine.vid));
      committed[i] = mine.entry[i]
    }
#define extendsFirstView (committedIn[1] == 1 && index > current.start && view[1].members == 7)
#if REACH_TAKEOVER
    reached(extendsFirstView && current.primary != view[1].primary && sizeOf(current.members) > 1);
#elif REACH_REJOIN
    reached(extendsFirstView && has(current.members, 3) && sizeOf(current.members) == 3);
#endif
    endStep()
  }
}

/* Without snapshots, a learner's promise says what an acknowledgement says: the view and the log are on its disk. */
inline proposeAdmission(id) {
  d_step {
    leads(me) && mine.vid < VIEWS && current.admitted == 0 &&
#if ADMIT_WITHOUT_PROMISE
    current.acked[id] > 0 &&
#else
    current.acked[id] > mine.last &&
#endif
    (current.members & incarnations(nodeOf(id))) == 0 ->
    current.admitted = only(id);
    endStep()
  }
}

/* Backups and learners */

#define follows(v) (view[v].hasBegun && view[v].primary != self)
#define hasStaleTail (mine.last > current.start && vidOf(mine.entry[current.start + 1]) < mine.vid)
#define agreesAt(index) (mine.last >= index && vidOf(mine.entry[index]) == vidOf(current.entry[index]))

inline dropStaleTail() {
  d_step { follows(mine.vid) && hasStaleTail -> truncate(mine, current.start); endStep() }
}

/* A conflict takes two steps, because a crash may fall between the truncation and the append. */
inline receive(index) {
  d_step {
    follows(mine.vid) && !hasStaleTail && index <= current.last && !agreesAt(index) && agreesAt(max(index - 1, 0)) ->
    if
    :: mine.last < index -> mine.last++; mine.entry[mine.last] = current.entry[mine.last]
    :: else -> truncate(mine, index - 1)
    fi;
    endStep()
  }
}

inline recordAck(number, count) {
  k = number; i = nodeOf(view[k].primary);
  when(leads(i) && memory[i].vid == k && count > view[k].start, view[k].acked[self] = max(view[k].acked[self], count))
}

/* An `invoke` can be repeated, so the model compares again where the code remembers how far the logs match. */
inline acknowledge(index) {
  d_step {
    follows(mine.vid) && !hasStaleTail && index <= current.last && agreesAt(index) ->
#if ACK_BEFORE_SYNC
    when(!has(current.members, self), sync());
#elif LEARNER_PROMISE_BEFORE_SYNC
    when(has(current.members, self), sync());
#else
    sync();
#endif
    recordAck(mine.vid, (index + 1));
    endStep()
  }
}

#if FOLLOW_OLD_VIEW
inline followOldView(v) {
  d_step {
    v < mine.vid && follows(v) && mine.last < view[v].last && mine.entry[mine.last] == view[v].entry[mine.last] ->
    mine.last++; mine.entry[mine.last] = view[v].entry[mine.last];
    sync(); recordAck(v, mine.last + 1); endStep()
  }
}
#endif

/* Faults */

inline crash() {
  d_step {
    newest > 0 && mayCrash ->
    crashes++; leaveView(); copy(disk[me], mine);
#if LEAD_AFTER_RESTART
    when(mine.vid > 0 && current.primary == self, begin());
#endif
    endStep()
  }
}

inline loseDisk() {
  d_step { newest > 0 && mayLoseDisk -> leaveView(); replaced = me; mine.vid = 0; truncate(mine, 0); sync(); endStep() }
}

active [NODES] proctype node() {
  do
  /* Starting with a learner leaves room for a view change after its admission. */
  :: bootstrap(7) :: bootstrap(3)
  ANY_INDEX(shrinkOrTakeOver)
  :: decideAdmission(false) :: decideAdmission(true)
  ANY_VIEW(learn)
  :: append()
  ANY_INDEX(commit)
  ANY_INDEX(proposeAdmission)
  :: dropStaleTail()
  ANY_INDEX(receive)
  ANY_INDEX(acknowledge)
#if FOLLOW_OLD_VIEW
  ANY_VIEW(followOldView)
#endif
  :: d_step { newest > 0 && mayCrash -> sync(); endStep() }
  :: crash()
  :: loseDisk()
  od
}
