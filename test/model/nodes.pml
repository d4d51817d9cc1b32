/*
 * What the three models share (docs/internals/invariants.md#the-checked-model). Each node is a process whose steps are
 * indivisible, as `Core.step` is. The bounds VIEWS, CRASHES and LOST_DISKS, and the switches in capitals, come from
 * runs.ts. A switch that is not defined counts as off.
 */
#define NODES 3
#define me _pid
#define ANY_NODE(step) :: step(0) :: step(1) :: step(2)
#define ANY_VIEW(step) :: step(1) :: step(2) :: step(3) :: step(4)

/* Identities 0 to 2 are the nodes' first incarnations. A node that loses its disk returns as identity 3. */
#define IDENTITIES 4
byte replaced = NODES;
byte crashes;
#define mayCrash (crashes < CRASHES)
#define mayLoseDisk (LOST_DISKS && replaced == NODES)
#if IGNORE_INCARNATION
#define identity(node) (node)
#else
#define identity(node) ((node) == replaced -> 3 : (node))
#endif
#define self identity(me)

/* Sets of identities are bit masks. */
#define only(id) (1 << (id))
#define has(set, id) (((set) >> (id)) & 1)
#define isSubset(some, all) (((some) & ~(all)) == 0)
#define sizeOf(set) (has(set, 0) + has(set, 1) + has(set, 2) + has(set, 3))
#define isMajority(some, all) (2 * sizeOf((some) & (all)) > sizeOf(all))
#define runningNodes (only(identity(0)) | only(identity(1)) | only(identity(2)))

#define min(a, b) ((a) < (b) -> (a) : (b))
#define max(a, b) ((a) > (b) -> (a) : (b))
#define when(condition, action) if :: (condition) -> action :: else fi

/* Spin prints the expression of a failed assertion, so each property has a variable that names it. */
#define check(property, condition) property = (condition); assert(property)
hidden byte notReached;
#define reached(condition) check(notReached, !(condition))

/* Scratch variables. They are not part of the state, so none may carry a value out of a step. */
hidden byte i, j, k;
