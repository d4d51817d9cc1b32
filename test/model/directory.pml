/*
 * The ownership of a directory (docs/internals/storage.md). Each process starts once, and may pause or be
 * killed between any two steps. Any lock file may be deleted at any time. KERNELS has a digit for each process:
 * processes with the same digit share a kernel's lock, and 0 has none.
 *
 * Only the newest owner may answer, a late write must not reach a successor's segment, and no process may replace a
 * living owner on its own kernel. The model reads the directory in one step, and leaves out process ids, snapshots and
 * earlier releases.
 *
 * Time is one fact: a watch outlasts every lease, and every renewal, that began before the watch did.
 */
#define BIT(p) (1 << (p))
#define ME BIT(_pid)
#define KERNEL(p) ((KERNELS >> (4 * (p))) & 15)
#define SAME(p) (KERNEL(_pid) != 0 && KERNEL(p) == KERNEL(_pid) -> BIT(p) : 0)
#ifdef TRUST_ANY_KERNEL
#define PROVED_DEAD (KERNEL(_pid) != 0 -> 7 : 0)
#else
#define PROVED_DEAD (SAME(0) | SAME(1) | SAME(2))
#endif
#define EACH(statement) do :: i < N -> statement; i++ :: else -> break od; i = 0
#define UNCHANGED (!changed[_pid] && (locks & ~ME) == seenLocks && (owners & ~ME) == seenOwners)
#define NOBODY 9

/* Sets of processes. */
byte locks, owners, trusted, renewing, living;
/* For each watcher: the leases and the renewals that began before its watch, and whether a file was rewritten. */
byte oldLeases[N], oldRenewals[N];
bool changed[N];
bool isHeld[3];
/* The last process to take the directory, the newest segment, and the last process to open that segment. */
byte newest = NOBODY, segment, appender = NOBODY;
byte i;
bool oneOwner = true, notReached = true;

#define require(condition) oneOwner = (condition); assert(oneOwner)
inline beginRenewal() { renewing = renewing | ME; EACH(oldRenewals[i] = oldRenewals[i] & ~ME) }
inline endRenewal() {
  trusted = trusted & ~ME | renewing & ME;
  EACH(oldLeases[i] = oldLeases[i] & ~ME | oldRenewals[i] & ME)
}
inline beginWatch() { seenLocks = locks; seenOwners = owners; changed[_pid] = false; oldLeases[_pid] = 7; oldRenewals[_pid] = 7 }
/* Every step is also a chance to be killed. */
#define STEP(statements) if :: atomic { statements } :: goto dead fi
#define UNLESS(condition) if :: (condition) :: else -> goto release fi

active [N] proctype process() {
  byte seenLocks, seenOwners, doubtful, mine;
  atomic { !isHeld[KERNEL(_pid)]; isHeld[KERNEL(_pid)] = KERNEL(_pid) != 0 };
  atomic { beginWatch(); doubtful = (locks | owners) & ~PROVED_DEAD };
  do
  :: atomic { doubtful == 0 -> break }
  :: atomic { doubtful != 0 && !changed[_pid] && !UNCHANGED && (locks & ~seenLocks | owners & ~seenOwners) == 0 -> beginWatch();
#ifdef TRUST_VANISHED_FILE
       break
#endif
     }
  :: atomic { doubtful != 0 -> trusted = trusted & ~oldLeases[_pid]; renewing = renewing & ~oldRenewals[_pid]; break }
  od;
  atomic { oldLeases[_pid] = 0; oldRenewals[_pid] = 0; beginRenewal() };
#ifndef NO_OWNER_FILE
  STEP(owners = owners | ME);
#endif
  STEP(locks = locks | ME);
  STEP(UNLESS(UNCHANGED); require((living & (SAME(0) | SAME(1) | SAME(2))) == 0); living = living | ME; newest = _pid);
  STEP(locks = locks & ~seenLocks);
#ifdef FORGET_SEIZURE
  STEP(owners = owners & ~seenOwners);
#else
  STEP(owners = owners & ~(seenOwners & ~doubtful));
#endif
#ifdef LEASE_FROM_TAKEOVER
  atomic { beginRenewal() };
#endif
  atomic { endRenewal() };
  /* Recovery, which may fail. A late rename of the new segment fails, because the successor has removed its temporary file. */
  if :: skip :: goto release fi;
#ifdef KEEP_SEGMENT
  doubtful = 0;
#endif
  STEP(UNLESS(trusted & ME); segment = segment + (doubtful != 0); mine = segment; appender = _pid);
  STEP(owners = owners & ~seenOwners; seenLocks = 0; seenOwners = 0; doubtful = 0);
  do
  :: atomic { /* An answer. */
#ifndef ANSWER_WITHOUT_LEASE
       trusted & ME;
#endif
       require(newest == _pid);
#ifdef REACH_SEIZURE
       notReached = living == ME; assert(notReached)
#endif
     }
  :: /* A write, which may land long after its check. */
     trusted & ME;
     atomic { require(mine != segment || appender == _pid) }
  :: atomic { beginRenewal() };
     atomic { UNLESS(locks & ME); EACH(changed[i] = true) };
     /* A successor's files have a higher number. The code also stops at those of a contender that will lose. */
     atomic { UNLESS(((locks | owners) & ~ME & BIT(newest)) == 0 && (locks & ME)); endRenewal() }
  :: goto release
  :: goto dead
  od;
release:
  atomic { living = living & ~ME; locks = locks & ~ME };
  STEP(owners = owners & ~ME);
dead:
  atomic {
    isHeld[KERNEL(_pid)] = false; living = living & ~ME; trusted = trusted & ~ME; renewing = renewing & ~ME;
    seenLocks = 0; seenOwners = 0; doubtful = 0; mine = 0
  }
}

active proctype operator() {
  do
  :: locks = locks & ~1
  :: locks = locks & ~2
  :: locks = locks & ~4
  od
}
