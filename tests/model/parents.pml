/*
 * Direct reads across layers, splits and moves (docs/internals/direct-reads.md). Chains are taken as
 * correct (reads.pml): a mirror of the read's epoch answers as of K or later, or refuses.
 *
 * One block of a volume with one writer, who never has to hear from metadata. The volume moves to a
 * new lineage, whose foreign parent is the old one; a fill copies the block; the parent is dropped,
 * and a disk joins its chain that has nothing of it. Each chain may split once. A child has its
 * parent's versions and a new epoch, in which the other child's versions grow too.
 *
 * Checked: a read returns the newest acknowledged write. Each -DNO_x drops one rule.
 */
#define ON(x) ON2(x)
#define ON2(x) ON3(ON_##x)
#define ON3(x) SECOND(x 1, 0, 0)
#define SECOND(a, b, ...) b
#define ON_1 ,
#define OLD 0                      /* chains: of the first lineage, and of the second */
#define NEW 1
#define ENTRIES 4

/* The cluster. A chain's entry i has version i + 1; 0: one of another block. */
typedef Chain { byte entry[ENTRIES]; byte W; byte epoch; bit has_split }
Chain chain[2];
bit moved, filled, dropped, joined;
/* The client. */
byte own = OLD, acked, K[2], epoch[2], seed[2];   /* seed: 0, or its epoch + 1 */
bit has_parent;
/* Scratch, 0 between steps. */
byte found, at, i;

#define HAS_ROOM(c) (chain[c].W < ENTRIES)
#define SEEDED(c) (seed[c] == epoch[c] + 1 || ON(NO_SEED))
inline append(c, value) { chain[c].entry[chain[c].W] = value; chain[c].W++ }
inline reset() { seed[OLD] = 0; seed[NEW] = 0 }

/* Sets `found`: 0 is "no entry". The wrong child of a split has none of the block's entries. */
inline look_up(c) {
  if
  :: epoch[c] == chain[c].epoch -> at = chain[c].W; seed[c] = epoch[c] + 1
  :: SEEDED(c) -> select(at : K[c] .. chain[c].W)
  fi;
  if :: at > K[c] -> K[c] = at :: else fi;
  found = 0;
  if
  :: ON(NO_SAME_EPOCH) && epoch[c] < chain[c].epoch -> skip
  :: c == OLD && joined && epoch[c] == chain[c].epoch -> skip
  :: !(c == OLD && joined && epoch[c] == chain[c].epoch) ->
     for (i : 0 .. ENTRIES - 1) {
       if :: i < at && chain[c].entry[i] != 0 -> found = chain[c].entry[i] :: else fi
     }
  fi
}

active proctype cluster() {
  do
  :: d_step { HAS_ROOM(own) && acked < 2 && epoch[own] == chain[own].epoch ->
       acked++; append(own, acked); K[own] = chain[own].W;
       if :: own == NEW -> filled = 1 :: else fi }
  :: d_step { chain[OLD].W < 1 -> append(OLD, 0) }
  /* The session's first write may have been an earlier session's. */
  :: d_step { !moved && acked == 0 && seed[OLD] == 0 && K[OLD] == 0 -> acked++; append(OLD, acked) }
  :: d_step { !moved && acked > 0 ->
       moved = 1; own = NEW; has_parent = 1; K[OLD] = 0; K[NEW] = 0;
       if :: !ON(NO_RESET_SESSION) -> reset() :: else fi }
  :: d_step { moved && !filled -> filled = 1; append(NEW, acked) }
  :: d_step { moved && filled && !dropped -> dropped = 1 }
  :: d_step { dropped && !joined -> joined = 1; chain[OLD].epoch++ }
  :: d_step { !chain[own].has_split && !joined -> chain[own].has_split = 1; chain[own].epoch++ }
  od
}

active proctype client() {
  do
  :: d_step { epoch[OLD] < chain[OLD].epoch -> epoch[OLD] = chain[OLD].epoch;
       if :: has_parent && !ON(NO_RESET_CHAIN) -> reset() :: else fi }
  :: d_step { epoch[NEW] < chain[NEW].epoch -> epoch[NEW] = chain[NEW].epoch;
       if :: has_parent && !ON(NO_RESET_CHAIN) -> reset() :: else fi }
  :: d_step { has_parent && dropped -> has_parent = 0;
       if :: !ON(NO_RESET_LINE) -> reset() :: else fi }
  /* One step: a read restarts when its line, or a parent's chain, changes (design 9.4). */
  :: atomic { (epoch[own] == chain[own].epoch || SEEDED(own)) &&
              (!has_parent || epoch[OLD] == chain[OLD].epoch || SEEDED(OLD)) ->
       look_up(own);
       if :: found == 0 && has_parent -> look_up(OLD) :: else fi;
       assert(found == acked);
       found = 0; at = 0; i = 0 }
  od
}
