/*
 * When a cell may be used again (docs/internals/space.md, 4.22).
 *
 * One range is written up to WRITES times, to CELLS cells. A write is a cell and a log record, which
 * reach the disk in any order. It is then pending, until it is committed or voided. Checkpoints,
 * reads, discards and crashes happen at any time. What a killed process had under way, be it a write
 * or a discard, may land until the next life has written its first checkpoint.
 *
 * Checked: the cell of the committed version, of a pending one that was reported durable, and of a
 * read holds that version; and recovery finds each version that was reported durable, or a later one.
 * Each -DNO_x drops one rule; -DREACH_REUSE shows that cells are used again.
 */
#define CELLS 3
#define WRITES 4
#define CRASHES 2
#define ON(x) ON2(x)
#define ON2(x) ON3(ON_##x)
#define ON3(x) SECOND(x 1, 0, 0)
#define SECOND(a, b, ...) b
#define ON_1 ,
#define NONE 255
#define BIT(cell) (cell == NONE -> 0 : 1 << cell)
#define ALL ((1 << CELLS) - 1)

/* A state of the range: a committed and a pending version, with their cells. Version 0 is none. */
typedef Range { byte version, cell, pending, pending_cell };
#define COPY(to, from) to.version = from.version; to.cell = from.cell; \
  to.pending = from.pending; to.pending_cell = from.pending_cell
#define CLEAR(s) s.version = 0; s.cell = NONE; s.pending = 0; s.pending_cell = NONE

/* The disk. Replay leads from the root's state to `logged`. */
byte content[CELLS];
Range logged;
bit unproven;          /* no mark covers the record of logged.pending */
/* Memory. */
Range now;
byte free = ALL, emptied, releasable, discarding = NONE;
bit cell_left, record_left;     /* of the pending write */
Range begun; bit checkpointing; /* the checkpoint being written, and whether its state is newer */
bit begun_is_newer;             /* than `logged` */
byte read_cell = NONE, read_version;
/* Under way for a killed process. */
byte late_cell = NONE, late_content;
/* Ghosts. */
byte written, crashes, reported;

#define WRITING (cell_left || record_left)
inline check() {
  assert(now.version == 0 || content[now.cell] == now.version);
  assert(now.pending == 0 || WRITING || content[now.pending_cell] == now.pending)
}

active proctype store() {
  byte c;
  d_step { CLEAR(now); CLEAR(logged); CLEAR(begun) }
  do
  :: atomic { written < WRITES && now.pending == 0 && free != 0 ->
       if :: free & 1 -> c = 0 :: free & 2 -> c = 1 :: free & 4 -> c = 2 fi;
       assert(!ON(REACH_REUSE) || written < CELLS);
       free = free & ~(1 << c); written++;
       now.pending = written; now.pending_cell = c; cell_left = 1; record_left = 1; c = 0 }
  :: d_step { cell_left -> content[now.pending_cell] = now.pending; cell_left = 0; check() }
  /* The record carries the commit or void of the write before it. */
  :: d_step { record_left ->
       COPY(logged, now); unproven = 1; record_left = 0; begun_is_newer = 0; check() }
  :: d_step { now.pending > reported && !record_left && (!cell_left || ON(NO_CELL_FIRST)) ->
       reported = now.pending }
  :: d_step { unproven && !WRITING -> unproven = 0 }
  :: d_step { now.pending != 0 && now.pending <= reported && !WRITING ->
       now.version = now.pending; now.cell = now.pending_cell;
       now.pending = 0; now.pending_cell = NONE }
  :: d_step { now.pending != 0 && !WRITING ->
       now.pending = 0; now.pending_cell = NONE; reported = now.version }

  :: d_step { !checkpointing ->
       checkpointing = 1; COPY(begun, now); begun_is_newer = 1;
       emptied = ALL & ~free & ~releasable & ~BIT(discarding);
       if :: !ON(NO_INDEXED) -> emptied = emptied & ~BIT(now.cell) :: else fi;
       if :: !ON(NO_HELD) -> emptied = emptied & ~BIT(now.pending_cell) :: else fi;
       if :: ON(NO_DURABLE) -> releasable = releasable | emptied; emptied = 0 :: else fi }
  /* The root waits for the log that was sealed when the checkpoint began. */
  :: d_step { checkpointing && !(WRITING && begun.pending == now.pending) && late_cell == NONE ->
       if :: begun_is_newer -> COPY(logged, begun); unproven = 0 :: else fi;
       if :: ON(NO_SNAPSHOT) ->
            emptied = ALL & ~free & ~BIT(discarding) & ~BIT(now.cell) & ~BIT(now.pending_cell)
          :: else fi;
       releasable = releasable | emptied; emptied = 0;
       checkpointing = 0; CLEAR(begun); begun_is_newer = 0 }
  :: atomic { releasable != 0 && discarding == NONE ->
       if :: releasable & 1 -> c = 0 :: releasable & 2 -> c = 1 :: releasable & 4 -> c = 2 fi;
       if :: c != read_cell || ON(NO_READERS) ->
            releasable = releasable & ~(1 << c); discarding = c;
            if :: ON(NO_DISCARD_FIRST) -> free = free | (1 << c) :: else fi
          :: else fi;
       c = 0 }
  :: d_step { discarding != NONE ->
       content[discarding] = 0;
       if :: !ON(NO_DISCARD_FIRST) -> free = free | (1 << discarding) :: else fi;
       discarding = NONE; check() }

  :: d_step { read_cell == NONE && now.version != 0 ->
       read_cell = now.cell; read_version = now.version }
  :: d_step { read_cell != NONE ->
       assert(content[read_cell] == read_version); read_cell = NONE; read_version = 0 }

  :: d_step { late_cell != NONE ->
       content[late_cell] = late_content; late_cell = NONE; late_content = 0; check() }
  :: atomic { crashes < CRASHES ->
       crashes++;
       if :: late_cell == NONE && cell_left -> late_cell = now.pending_cell; late_content = now.pending
          :: late_cell == NONE && discarding != NONE -> late_cell = discarding
          :: skip fi;
       /* Recovery believes an unproven record only with its cell. */
       if :: unproven && content[logged.pending_cell] != logged.pending && !ON(NO_VERIFY) ->
            logged.pending = 0; logged.pending_cell = NONE
          :: else fi;
       unproven = 0; COPY(now, logged);
       cell_left = 0; record_left = 0; checkpointing = 0; CLEAR(begun); begun_is_newer = 0;
       emptied = 0; releasable = 0; discarding = NONE; read_cell = NONE; read_version = 0;
       free = (ON(NO_WAIT) -> ALL & ~BIT(now.cell) & ~BIT(now.pending_cell) : 0);
       assert(now.version >= reported || now.pending >= reported);
       check() }
  od
}
