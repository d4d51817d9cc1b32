/*
 * A confirmed read, beside writes and view changes. It assumes what the other models check: each number has one view,
 * and an active view has every committed entry. The log is therefore only a count, and a primary commits without
 * asking its backups, which allows more than the protocol does. Reads change nothing, so one read stands for all.
 * A crash needs no step: votes are durable, and a restarted primary does no more than one that has stalled.
 */
#include "nodes.pml"

typedef Acceptor { byte vid = 1; bool hasAccepted }
Acceptor memory[NODES];
#define mine memory[me]

mtype = { following, elected, serving };
mtype role[NODES] = following;
byte commitIndex[NODES];

byte acceptors[VIEWS + 1];
byte primary[VIEWS + 1];
byte newest;
byte votes;           /* the acceptors that have answered `accepted` for the view after the newest */
byte newestActive;
byte committed;

mtype = { noRound, confirming, confirmed };
mtype round = noRound;
byte reader = NODES;
byte confirmations;
byte mustSee;         /* what was committed anywhere when the query arrived */
byte waitsFor;
byte applied;         /* by the reader, which at worst has executed nothing when the query arrives */
hidden byte noStaleRead;

/* A primary that leaves its view cancels its reads, so the search need not follow the reader that far. */
inline leaveView() { role[me] = following; commitIndex[me] = 0 }

inline accept() {
  d_step {
    mine.vid < VIEWS && has(acceptors[mine.vid], self) ->
    mine.hasAccepted = true;
    when(mine.vid == newest, votes = votes | only(self))
  }
}

/* This node becomes the primary. The acceptors are itself and those of the two other nodes that `others` selects. */
inline decide(others) {
  d_step {
    isMajority(votes, acceptors[newest]) ->
    newest++; votes = 0; primary[newest] = self;
    acceptors[newest] = only(self) | has(others, 0) << identity((me + 1) % NODES) | has(others, 1) << identity((me + 2) % NODES)
  }
}

inline learn(v) {
  d_step {
    v <= newest && v > mine.vid && reader != me ->
    leaveView(); mine.vid = v; mine.hasAccepted = false;
    when(primary[v] == self, role[me] = elected; primary[v] = IDENTITIES)
  }
}

/* A late acknowledgement can activate a view after a newer one. The model then assumes that it knows no entry. */
inline activate() {
  d_step {
    role[me] == elected ->
    role[me] = serving;
    when(mine.vid > newestActive, newestActive = mine.vid; commitIndex[me] = committed)
  }
}

inline commit() {
  d_step { role[me] == serving && mine.vid == newestActive && committed < ENTRIES -> committed++; commitIndex[me]++ }
}

inline execute() { d_step { round == confirmed && reader == me && applied < commitIndex[me] -> applied++ } }

inline beginRound() {
  d_step {
#if READ_BEFORE_ACTIVATION
    round == noRound && role[me] != following ->
#else
    round == noRound && role[me] == serving ->
#endif
    round = confirming; reader = me; mustSee = committed
  }
}

#if CONFIRM_AFTER_ACCEPT
#define mayConfirm(v) (mine.vid <= v)
#elif CONFIRM_OLD_VIEW
#define mayConfirm(v) (mine.vid != v || !mine.hasAccepted)
#else
#define mayConfirm(v) (mine.vid < v || mine.vid == v && !mine.hasAccepted)
#endif
inline confirm() {
  d_step { round == confirming && reader != me && mayConfirm(memory[reader].vid) -> confirmations = confirmations | only(self) }
}

inline endRound() {
  d_step {
#if READ_WITHOUT_MAJORITY
    round == confirming && reader == me && mayConfirm(mine.vid) ->
#else
    round == confirming && reader == me && mayConfirm(mine.vid) && isMajority(confirmations | only(self), acceptors[mine.vid]) ->
#endif
    round = confirmed; confirmations = 0;
#if !READ_BEFORE_EXECUTION
    waitsFor = commitIndex[me]
#endif
  }
}

inline answer() {
  d_step {
    round == confirmed && reader == me && applied >= waitsFor ->
    check(noStaleRead, applied >= mustSee);
#if REACH_READ
    reached(mine.vid == VIEWS && mustSee == ENTRIES && me != 0);
#endif
  }
}

active [NODES] proctype node() {
  do
  :: d_step { newest == 0 && me == 0 -> newest = 1; acceptors[1] = 7; role[0] = elected }
  :: accept()
  :: decide(0) :: decide(1) :: decide(2) :: decide(3)
  ANY_VIEW(learn)
  :: activate()
  :: commit()
  :: execute()
  :: beginRound()
#if JOIN_RUNNING_ROUND
  :: d_step { round == confirming && reader == me -> mustSee = committed }
#endif
  :: confirm()
  :: endRound()
  :: answer()
  :: d_step { newest > 0 && mayLoseDisk && reader != me -> leaveView(); replaced = me; mine.vid = 0; mine.hasAccepted = false }
  od
}
