/*
 * Paxos on views: instance v + 1 is decided by the acceptors of view v, and each view may name other acceptors.
 *
 * A request stays in the network for ever, so it may arrive late, repeatedly or never. An answer is lost or recorded at
 * once. That covers late answers too, because the proposer may wait for any time before it acts on them.
 */
#include "nodes.pml"
#define ANY_CAMPAIGN(step) :: step(0) :: step(1) :: step(2) :: step(3)

/* A view is its acceptors and the campaign that built it, which stands for its members and primary. */
#define viewOf(acceptors, c) ((c) << IDENTITIES | (acceptors))
#define acceptorsOf(value) ((value) & 15)

typedef Acceptor { byte vid = 1; byte promised; byte acceptedBallot; byte acceptedValue }
Acceptor memory[NODES];
Acceptor disk[NODES];

typedef Campaign {
  byte base;          /* the view whose successor it proposes */
  byte ballot;
  byte value;         /* 0 until `accept` is sent */
  /* The rest is in the proposer's memory. */
  bool isOpen;
  byte answers;
  byte highestBallot;
  byte highestValue
}
Campaign campaign[BALLOTS];
byte begun;
byte decided[VIEWS + 1];
hidden byte oneViewPerNumber;

#define mine memory[me]
#define votersOf(vid) ((vid) == 1 -> 7 : acceptorsOf(decided[vid]))
#define isVoter (mine.vid > 0 && has(votersOf(mine.vid), self))
#define isOwn(c) (campaign[c].isOpen && campaign[c].ballot % NODES == me)
#define concernsMe(c) (c < begun && campaign[c].base == mine.vid && isVoter)
#if ACCEPT_BELOW_PROMISE
#define mayAccept(c) true
#else
#define mayAccept(c) (campaign[c].ballot >= mine.promised)
#endif

inline copy(from, to) {
  to.vid = from.vid; to.promised = from.promised;
  to.acceptedBallot = from.acceptedBallot; to.acceptedValue = from.acceptedValue
}
inline sync() { copy(mine, disk[me]) }

inline clearAnswers(c) { campaign[c].answers = 0; campaign[c].highestBallot = 0; campaign[c].highestValue = 0 }
inline abandon() {
  for (i : 0 .. BALLOTS - 1) { when(isOwn(i), campaign[i].isOpen = false; clearAnswers(i)) }
}

inline adopt(number) {
  abandon();
  mine.vid = number; mine.promised = 0; mine.acceptedBallot = 0; mine.acceptedValue = 0
}

/* Merges states that no later step can tell apart: after the last crash, the disk is never read. */
inline endStep() {
  when(!mayCrash, for (i : 0 .. NODES - 1) { copy(memory[i], disk[i]) }); skip
}

#if ADOPT_ANY_VALUE
#define outranks(c) (mine.acceptedBallot > 0)
#else
#define outranks(c) (mine.acceptedBallot > campaign[c].highestBallot)
#endif
inline recordPromise(c) {
  campaign[c].answers = campaign[c].answers | only(self);
  when(outranks(c), campaign[c].highestBallot = mine.acceptedBallot; campaign[c].highestValue = mine.acceptedValue)
}

inline prepare() {
  d_step {
    isVoter && mine.vid < VIEWS && begun < BALLOTS ->
    abandon();
    mine.promised = (mine.promised / NODES + 1) * NODES + me;
#if !PREPARE_BEFORE_SYNC
    sync();
#endif
    campaign[begun].base = mine.vid; campaign[begun].ballot = mine.promised; campaign[begun].isOpen = true;
    recordPromise(begun);
    begun++;
    endStep()
  }
}

#define promise(c) onPrepare(c, true) :: onPrepare(c, false)
inline onPrepare(c, arrives) {
  d_step {
    concernsMe(c) && campaign[c].ballot % NODES != me && campaign[c].ballot >= mine.promised ->
    abandon();
    mine.promised = campaign[c].ballot;
#if !PROMISE_BEFORE_SYNC
    sync();
#endif
    when(arrives && campaign[c].isOpen && campaign[c].value == 0, recordPromise(c));
    endStep()
  }
}

/* The next view has three, two or one acceptors, with their current incarnations. */
#define propose(c) \
  sendAccept(c, runningNodes) :: sendAccept(c, only(self) | only(identity((me + 1) % NODES))) :: sendAccept(c, only(self))
inline sendAccept(c, acceptors) {
  d_step {
    concernsMe(c) && isOwn(c) && campaign[c].value == 0 && isMajority(campaign[c].answers, votersOf(mine.vid)) ->
    /* The acceptors of the last view never vote, so one choice stands for all. */
    campaign[c].value = viewOf((mine.vid + 1 == VIEWS -> 7 : (acceptors)), c);
#if !IGNORE_ACCEPTED_VALUE
    when(campaign[c].highestValue != 0, campaign[c].value = campaign[c].highestValue);
#endif
    clearAnswers(c);
    /* The message leaves before this is durable. The proposer's own vote counts only through `accept`. */
    mine.acceptedBallot = campaign[c].ballot; mine.acceptedValue = campaign[c].value;
    endStep()
  }
}

inline accept(c) {
  d_step {
    concernsMe(c) && campaign[c].value != 0 && mayAccept(c) ->
    when(!isOwn(c), abandon());
    mine.promised = max(mine.promised, campaign[c].ballot);
    mine.acceptedBallot = campaign[c].ballot; mine.acceptedValue = campaign[c].value;
#if !ACCEPT_BEFORE_SYNC
    sync();
#endif
    when(campaign[c].isOpen, campaign[c].answers = campaign[c].answers | only(self));
    endStep()
  }
}

#if COUNT_NEW_ACCEPTORS
#define deciders(c) acceptorsOf(campaign[c].value)
#else
#define deciders(c) votersOf(mine.vid)
#endif
inline decide(c) {
  d_step {
    concernsMe(c) && isOwn(c) && campaign[c].value != 0 && isMajority(campaign[c].answers, deciders(c)) ->
    k = mine.vid + 1;
    check(oneViewPerNumber, decided[k] == 0 || decided[k] == campaign[c].value);
#if REACH_RENEWED_VOTE
    reached(has(campaign[c].answers, 3));
#endif
    decided[k] = campaign[c].value;
    adopt(k);
    endStep()
  }
}

/* A node that knows the last view takes no further part, so it need not learn it. */
inline learn(number) {
  d_step { number < VIEWS && number > mine.vid && (number == 1 || decided[number] != 0) -> adopt(number); endStep() }
}

active [NODES] proctype node() {
  do
  :: prepare()
  ANY_CAMPAIGN(promise)
  ANY_CAMPAIGN(propose)
  ANY_CAMPAIGN(accept)
  ANY_CAMPAIGN(decide)
  ANY_VIEW(learn)
  :: d_step { mayCrash -> sync() }
  :: d_step { mayCrash -> crashes++; abandon(); copy(disk[me], mine); endStep() }
  :: d_step { mayLoseDisk -> replaced = me; adopt(0); sync() }
  od
}
