/*
 * A merge copies a parent's block beneath sealed layers (docs/internals/clients.md, 9.15).
 *
 * One block of a line with up to LAYERS layers, whose parent holds PARENT. A guest writes the newest
 * layer, snapshots add layers, and the oldest one is deleted. The merge asks the head, and later
 * sends its copy. A second mirror resyncs entry by entry, in any order, and applies deletions in its
 * own time. Metadata replaces the parent, drops it, and may be restored to its first state.
 *
 * Checked: each layer reads what it should, on the head and on the resynced mirror, and for a read
 * that asks first the line and then its parent. Each -DNO_x drops one rule; -DREACH_CONFLICT shows
 * that a copy meets an earlier write.
 */
#define LAYERS 3
#define WRITES 2
#define PARENT 9
#define ON(x) ON2(x)
#define ON2(x) ON3(ON_##x)
#define ON3(x) SECOND(x 1, 0, 0)
#define SECOND(a, b, ...) b
#define ON_1 ,

/* An entry is its version, or 0. Only the version `copy` is inherited; it holds PARENT. */
#define VALUE(e) (e == copy -> PARENT : e)
#define REPLACES(a, b, by_version) \
  (a != 0 && (b == 0 || (by_version -> a > b : (b == copy || (a != copy && a > b)))))
#define HEAD 0
#define MIRROR LAYERS
byte entries[2 * LAYERS];
byte version, copy = 255;
byte oldest, newest, mirror_oldest;
bit has_parent = 1, nodes_have_parent = 1, parent_exists = 1;
bit wants_copy, is_copied, was_restored;
bit awaits_parent; /* a read has heard "no entry" */
/* Ghosts. */
byte expected[LAYERS] = PARENT;
byte writes, read_expected;

hidden byte at, found;

inline Find(disk, from, layer) {
  found = 0;
  for (at : from .. layer) { if :: entries[disk + at] != 0 -> found = entries[disk + at] :: else fi }
}
#define READ (found != 0 -> VALUE(found) : (has_parent && parent_exists -> PARENT : 0))

inline HandOver(disk, from) {
  assert(!ON(REACH_CONFLICT) || entries[disk + from] != copy || entries[disk + from + 1] == 0 ||
         entries[disk + from + 1] > copy);
  if
  :: REPLACES(entries[disk + from], entries[disk + from + 1], ON(NO_MARK)) -> entries[disk + from + 1] = entries[disk + from]
  :: else
  fi;
  entries[disk + from] = 0;
  from++
}

active proctype World() {
  byte l;
  do
  :: d_step { writes < WRITES -> writes++; version++; entries[HEAD + newest] = version; expected[newest] = version }
  :: d_step { newest + 1 < LAYERS -> newest++; expected[newest] = expected[newest - 1] }
  :: d_step { oldest < newest -> HandOver(HEAD, oldest) }
  :: d_step { mirror_oldest < oldest -> HandOver(MIRROR, mirror_oldest) }

  /* The merge. The head orders a copy only where the oldest layer has no entry. */
  :: d_step { has_parent && !is_copied && !wants_copy ->
       l = (ON(NO_OLDEST) -> newest : oldest); Find(HEAD, oldest, l); l = 0;
       if :: found == 0 -> wants_copy = 1 :: else -> is_copied = 1 fi }
  :: d_step { wants_copy ->
       l = (ON(NO_OLDEST) -> newest : oldest);
       if :: entries[HEAD + l] == 0 -> version++; copy = version; entries[HEAD + l] = version :: else fi;
       l = 0; wants_copy = 0; is_copied = 1 }
  :: d_step { has_parent && (is_copied || ON(NO_DONE)) ->
       has_parent = 0;
       if :: !ON(NO_RESTART) -> awaits_parent = 0 :: else fi }
  :: d_step { !has_parent && nodes_have_parent -> nodes_have_parent = 0 }
  :: d_step { !has_parent && parent_exists && (!nodes_have_parent || ON(NO_FORMER)) -> parent_exists = 0 }
  /* A restore takes the nodes' line, which must not name a parent that is gone. */
  :: d_step { !was_restored ->
       was_restored = 1; has_parent = nodes_have_parent; wants_copy = 0; is_copied = 0;
       awaits_parent = 0;
       assert(!has_parent || parent_exists) }

  /* The resync. An entry for a deleted layer goes to the one that took it over. */
  :: atomic { select(l : 0 .. LAYERS - 1);
       if
       :: REPLACES(entries[HEAD + l], entries[MIRROR + l], ON(NO_MARK_IN_RESYNC)) -> entries[MIRROR + l] = entries[HEAD + l]
       :: else
       fi; l = 0 }
  /* All of the head's entries, once more; then the mirror may serve. */
  :: d_step { mirror_oldest == oldest ->
       for (l : oldest .. newest) {
         if
         :: REPLACES(entries[HEAD + l], entries[MIRROR + l], ON(NO_MARK_IN_RESYNC)) -> entries[MIRROR + l] = entries[HEAD + l]
         :: else
         fi;
         Find(MIRROR, oldest, l);
         assert(READ == expected[l])
       }; l = 0 }

  :: atomic { !awaits_parent -> select(l : 0 .. LAYERS - 1);
       if
       :: l >= oldest && l <= newest ->
            d_step { Find(HEAD, oldest, l); assert(READ == expected[l]);
                     awaits_parent = found == 0; read_expected = expected[l] }
       :: else
       fi; l = 0 }
  :: d_step { awaits_parent -> found = 0; assert(READ == read_expected); awaits_parent = 0 }
  od
}
