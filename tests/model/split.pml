// The split of one chain into two (design 5.12), for the Spin model checker. check.sh runs it.
//
// Members: head 0 and tail 1. Epoch 1 is the parent's; each child opens epoch 2 with both members
// or one. The client sends REQUESTS writes, each to either half, and repeats them at any time.
// Every step is atomic and durable, so a crash only makes a member stop serving. Messages are
// not queued: a step that is taken late, or never, stands for one that is delayed or lost.
//
// Each of these switches removes one rule, and must lead to an error:
//   NO_WINDOWS      the new child does not inherit the committed request numbers
//   NO_EMPTY        a child drops its sibling's pending entries instead of keeping empty ones
//   USES_PARENT     the client goes on in the parent's epoch after it has split its session
//   KEEPS_LEASE     a member that splits does not withdraw the tail's read lease
#define REQUESTS 3
#define EMPTY 9
#define AT(m, c) (2 * (m) + (c))

typedef Replica {
  byte log[REQUESTS * 2 + 1];  // by version: a request, or EMPTY
  byte number[REQUESTS * 2 + 1];
  byte durable, committed;     // D and W
  byte window;                 // a bit for each committed number
  byte epoch;
  bool serves
}
Replica replica[4];
bool has_split[2];
bool lease = true;  // the tail of epoch 1 may read

bool named;
byte members[2];  // a bit for each, by child
bool opened[2];

bool client_split;
byte asked, half[REQUESTS], number_of[REQUESTS], next_number[2];
bool acknowledged[REQUESTS];

hidden byte i, j, n, level;

#define IS_MEMBER(m, c) (members[c] & (1 << (m)))
#define HEAD(c) (IS_MEMBER(0, c) -> 0 : 1)
#define TAIL(c) (IS_MEMBER(1, c) -> 1 : 0)
#define CHAIN_OF(r) (client_split -> half[r] : 0)
#define SERVES(x, e) (replica[x].serves && replica[x].epoch == (e))
#define HAS_NUMBER(x, k) (replica[x].window & (1 << (k)))

inline commit(x, up_to) {
  do
  :: replica[x].committed < up_to ->
     j = replica[x].committed;
     if
     :: replica[x].log[j] != EMPTY ->
        replica[x].window = replica[x].window | (1 << replica[x].number[j])
     :: else
     fi;
     replica[x].committed++
  :: else -> break
  od;
  skip
}

inline count(x, r, up_to) {
  n = 0;
  for (j : 0 .. REQUESTS * 2) { n = n + (j < up_to && replica[x].log[j] == r -> 1 : 0) }
}

// The head orders a request, or finds that it has done so before.
inline write(x, r) {
  n = 0;
  for (j : 0 .. REQUESTS * 2) {
    n = n + (j >= replica[x].committed && j < replica[x].durable && replica[x].log[j] != EMPTY &&
             replica[x].number[j] == number_of[r] -> 1 : 0)
  }
  if
  :: HAS_NUMBER(x, number_of[r]) -> acknowledged[r] = true
  :: !HAS_NUMBER(x, number_of[r]) && n == 0 ->
     replica[x].log[replica[x].durable] = r;
     replica[x].number[replica[x].durable] = number_of[r];
     replica[x].durable++
  :: else
  fi
}

inline split(m) {
  has_split[m] = true;
  replica[AT(m, 0)].serves = false;
  replica[AT(m, 1)].epoch = 1;
  replica[AT(m, 1)].durable = replica[AT(m, 0)].durable;
  replica[AT(m, 1)].committed = replica[AT(m, 0)].committed;
#ifndef NO_WINDOWS
  replica[AT(m, 1)].window = replica[AT(m, 0)].window;
#endif
  for (j : 0 .. REQUESTS - 1) {
    if
    :: j < replica[AT(m, 0)].durable ->
       n = replica[AT(m, 0)].log[j];
       replica[AT(m, 1)].log[j] = (half[n] == 1 -> n : EMPTY);
       replica[AT(m, 1)].number[j] = replica[AT(m, 0)].number[j];
       replica[AT(m, 0)].log[j] = (half[n] == 0 -> n : EMPTY)
    :: else
    fi
  }
#ifdef NO_EMPTY
  for (i : AT(m, 0) .. AT(m, 1)) {
    do
    :: replica[i].durable > replica[i].committed &&
       replica[i].log[replica[i].durable - 1] == EMPTY -> replica[i].durable--
    :: else -> break
    od
  }
#endif
#ifdef KEEPS_LEASE
  skip
#else
  lease = false
#endif
}

inline open(c) {
  level = 255;
  for (i : 0 .. 1) {
    level = (IS_MEMBER(i, c) && replica[AT(i, c)].durable < level ->
             replica[AT(i, c)].durable : level)
  }
  for (i : 0 .. 1) {
    if
    :: IS_MEMBER(i, c) ->
       assert(replica[AT(i, c)].committed <= level);  // I7
       replica[AT(i, c)].durable = level;
       commit(AT(i, c), level);
       replica[AT(i, c)].epoch = 2;
       replica[AT(i, c)].serves = true
    :: else
    fi
  }
  opened[c] = true
}

#define MAY_OPEN(c) (named && !opened[c] && (!IS_MEMBER(0, c) || has_split[0]) && \
                     (!IS_MEMBER(1, c) || has_split[1]))

#define MEMBER_STEPS(c) \
  :: d_step { replica[AT(0, c)].serves && SERVES(AT(1, c), replica[AT(0, c)].epoch) && \
              replica[AT(1, c)].durable < replica[AT(0, c)].durable -> \
       j = replica[AT(1, c)].durable; \
       replica[AT(1, c)].log[j] = replica[AT(0, c)].log[j]; \
       replica[AT(1, c)].number[j] = replica[AT(0, c)].number[j]; \
       replica[AT(1, c)].durable++ } \
  :: d_step { replica[AT(1, c)].serves -> commit(AT(1, c), replica[AT(1, c)].durable) } \
  :: d_step { replica[AT(0, c)].serves && replica[AT(1, c)].epoch == replica[AT(0, c)].epoch -> \
       commit(AT(0, c), replica[AT(1, c)].committed) } \
  :: d_step { SERVES(AT(0, c), 2) && members[c] == 1 -> \
       commit(AT(0, c), replica[AT(0, c)].durable) } \
  :: d_step { MAY_OPEN(c) -> open(c) }

#ifdef USES_PARENT
#define MAY_USE_PARENT(r) (CHAIN_OF(r) == 0)
#else
#define MAY_USE_PARENT(r) (!client_split)
#endif

#define CLIENT_STEPS(r) \
  :: d_step { r < asked && !acknowledged[r] && MAY_USE_PARENT(r) && SERVES(AT(0, 0), 1) -> \
       write(AT(0, 0), r) } \
  :: d_step { r < asked && !acknowledged[r] && client_split && opened[half[r]] -> \
       i = AT(HEAD(half[r]), half[r]); write(i, r) } \
  :: d_step { r < asked && !client_split && HAS_NUMBER(AT(1, 0), number_of[r]) && \
              replica[AT(1, 0)].epoch == 1 -> acknowledged[r] = true } \
  :: d_step { r < asked && opened[half[r]] -> \
       i = AT(TAIL(half[r]), half[r]); count(i, r, replica[i].committed); \
       assert(n <= 1 && (n == 1 || !acknowledged[r])) /* I1, exactly once */ } \
  :: d_step { acknowledged[r] && lease && SERVES(AT(1, 0), 1) -> \
       count(AT(1, 0), r, replica[AT(1, 0)].committed); assert(n == 1) /* I4 */ }

inline choose_members(c) {
  if
  :: members[c] = 1
  :: members[c] = 2
  :: members[c] = 3
  fi
}

inline ask(h) {
  half[asked] = h;
  number_of[asked] = next_number[CHAIN_OF(asked)];
  next_number[CHAIN_OF(asked)]++;
  asked++
}

init {
  d_step {
    replica[AT(0, 0)].epoch = 1; replica[AT(0, 0)].serves = true;
    replica[AT(1, 0)].epoch = 1; replica[AT(1, 0)].serves = true
  }
  do
  :: d_step { asked < REQUESTS -> ask(0) }
  :: d_step { asked < REQUESTS -> ask(1) }
  :: atomic { !named -> named = true; choose_members(0); choose_members(1) }
  :: d_step { named && !has_split[0] -> split(0) }
  :: d_step { named && !has_split[1] -> split(1) }
  :: d_step { named && !client_split -> client_split = true; next_number[1] = next_number[0] }
  :: d_step { SERVES(AT(0, 0), 1) -> replica[AT(0, 0)].serves = false }
  :: d_step { SERVES(AT(1, 0), 1) -> replica[AT(1, 0)].serves = false }
  MEMBER_STEPS(0)
  MEMBER_STEPS(1)
  CLIENT_STEPS(0)
  CLIENT_STEPS(1)
  CLIENT_STEPS(2)
  od
}
