/*
 * When client A may believe that it is the only writer (docs/internals/direct-reads.md).
 *
 * Time passes in ticks, and a lease lasts LEASE of them. Every message may be late or lost, and A
 * gets only the newest list of writers. Leader 1 may depose leader 0, which goes on with the state
 * that it had. Client B attaches, writes, is detached, and may come again.
 *
 * Checked: B has not written since A sent the seed of a direct read that A accepts, unless it did
 * so after that read began. Each -DNO_x drops one rule; -DPAUSE lets A's clock stand still.
 */
#define LEASE 2
#define ROUNDS 2
#define ON(x) ON2(x)
#define ON2(x) ON3(ON_##x)
#define ON3(x) SECOND(x 1, 0, 0)
#define SECOND(a, b, ...) b
#define ON_1 ,
#define NOTHING 255

/* Metadata. An odd version lists B. */
mtype = { AWAY, WAITS, WRITES };
mtype b = AWAY;
byte leader, version[2], confirmed[2];
byte waited;                      /* ticks since the leader first saw B */
/* Messages. Each heartbeat and lease holds the age of its heartbeat by A's clock. */
byte list = NOTHING;
byte beat = NOTHING, beat_version;
byte asked = NOTHING, asked_of;   /* a heartbeat that awaits the leader's confirmation */
byte lease = NOTHING;
/* Client A. */
byte applied, left;               /* its list; ticks left of its lease */
bit seeded, reading;
/* Ghosts. */
bit missed;                       /* B has written since the seed was sent */
bit outdated;                     /* and before the read began */

#define RIGHT (applied % 2 == 0 && left > 0)
inline age(x) { if :: x < LEASE - 1 -> x++ :: else -> x = NOTHING fi }
inline reset() { if :: !ON(NO_RESET) -> seeded = 0; reading = 0; outdated = 0 :: else fi }

proctype metadata(byte me) {
  do
  :: d_step { me == 1 && leader == 0 ->
       leader = 1; version[1] = version[0]; waited = 0 }
  :: d_step { me <= leader -> list = version[me] }
  :: d_step { me <= leader && beat != NOTHING ->
       confirmed[me] = beat_version;
       if :: beat_version == version[me] || ON(NO_CURRENT) -> asked = beat; asked_of = me :: else fi;
       beat = NOTHING; beat_version = 0 }
  :: d_step { asked != NOTHING && asked_of == me && (leader == me || ON(NO_CONFIRM)) ->
       lease = asked; asked = NOTHING }
  :: d_step { leader == me && b == AWAY && version[me] < 2 * ROUNDS ->
       b = WAITS; version[me]++; waited = 0 }
  :: d_step { leader == me && b == WAITS &&
              (confirmed[me] >= version[me] || waited >= LEASE || ON(NO_WAIT)) -> b = WRITES }
  :: d_step { leader == me && b != AWAY -> b = AWAY; version[me]++ }
  od
}

proctype client() {
  do
  :: d_step { beat = 0; beat_version = applied }
  :: d_step { list != NOTHING && list > applied ->
       if :: !RIGHT -> reset() :: else fi;
       applied = list; list = NOTHING }
  :: d_step { lease != NOTHING ->
       if :: !RIGHT -> reset() :: else fi;
       left = LEASE - lease; lease = NOTHING }
  :: d_step { !reading -> seeded = 1; missed = 0 }
  /* The turn that sends a read may see the time of a moment ago, so it checks nothing here. */
  :: d_step { seeded && !reading -> reading = 1; outdated = missed }
  :: d_step { reading ->
       assert(!(outdated && (RIGHT || (ON(NO_EXPIRY) && applied % 2 == 0))));
       assert(!(ON(REACH_REGAINED) && RIGHT && applied == 2));
       reading = 0; outdated = 0 }
  od
}

proctype world() {
  do
  :: d_step { b == WRITES -> missed = 1 }
  :: d_step { if :: waited < LEASE -> waited++ :: else fi;
       age(beat); age(asked); age(lease);
       if :: left > 0 -> left-- :: else fi }
  :: d_step { ON(PAUSE) && waited < LEASE -> waited++ }
  od
}

init { atomic { run metadata(0); run metadata(1); run client(); run world() } }
