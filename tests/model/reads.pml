/*
 * Direct reads on one chain (docs/internals/direct-reads.md): any serving mirror answers the only
 * writer, without lease or confirmation. lease.pml shows when a client may believe that it is the
 * only writer; parents.pml adds foreign parents, splits and moves.
 *
 * One block, NM members (head = lowest, tail = highest of a config), NE epochs. Client A reads
 * without limit, one read at a time, and writes WA times. Client B (WB=1) attaches beside A or
 * replaces it, writes once and is detached. FILL=1: a fill copies the block from a foreign parent,
 * which is then removed. OTHER=1: one write of another volume. NC: restarts that lose records.
 * Nobody has to take a step, so every member and client may be cut off, or paused, for ever. A
 * confirmed read, a level-out and a resync are one step each.
 *
 * Checked:
 *   committed  a read returns only committed data (I5)
 *   current    it is no older than the newest write committed when it began (I4), unless A is fenced
 *   own        even then it is no older than A's acknowledged writes
 *   successor  a fenced A never reads a write of a session that was granted after its fence
 *   harmless   no write that A begins after an outdated read is ever committed
 *   parent     "no entry" is never taken for zeroes
 * Each -DNO_x drops one rule. Each -DREACH_x must fail, which shows that a case occurs.
 */
#ifndef NM
#define NM 2
#endif
#ifndef NE
#define NE 2
#endif
#ifndef WA
#define WA 1                            /* at most 3 */
#endif
#ifndef WB
#define WB 0
#endif
#ifndef FILL
#define FILL 0
#endif
#ifndef OTHER
#define OTHER 0
#endif
#ifndef NC
#define NC 0
#endif
#define ON(x) ON2(x)
#define ON2(x) ON3(ON_##x)
#define ON3(x) SECOND(x 1, 0, 0)
#define SECOND(a, b, ...) b
#define ON_1 ,
#define BIT(k)    (1<<(k))
#define HAS(s,k)  (((s)>>(k))&1)
#define MX(a,b)   ((a)>(b) -> (a) : (b))
#define S         (WA+WB+FILL+OTHER)    /* entries in an epoch */
#define VER(e,s)  (((e)-1)*S+(s))       /* versions in their order; 0: nothing written */
#define NEXT(v,e) MX((v)+1, VER(e,1))
#define TOP(e)    VER(e, n[e])
#define ALL(P)    (P(0) && P(1) && (NM < 3 || P(NM-1)))
#define ANY(P)    (P(0) || P(1) || P(NM-1))
#define HEAD(m)   ((cfg[ep[m]] & (BIT(m)-1)) == 0)
#define TAIL(m)   ((cfg[ep[m]] >> (m)) == 1)
#define ID_B 4                          /* writes: A's are 1 to 3 */
#define ID_FILL 5
#define ID_OTHER 6
#define F_A 0                           /* raises: A's generation, B's generation */
#define F_B 1

/* ---- metadata ---- */
byte ne = 1, op = 1, cfg[NE+1], T[NE+1];/* newest named and last opened epoch; serving members; T */
byte raised, carried, fenced;           /* raises begun, carried by the newest name, done */
byte floor;                             /* of sessions that begin after a fence (S2) */
byte right;                             /* counts changes; odd: A has the right */
bit  mline;                             /* 1: the foreign parent is removed */
mtype = { NONE, WAITS, WRITES, LEAVES, GONE, IDLE, DIRECT, ANSWERED };
mtype b = NONE;
byte bfloor;
/* ---- members ---- */
byte ep[NM] = 1, D[NM], W[NM], mins[NM];
bit  serves[NM] = 1;                    /* it serves in its epoch, and knows that the epoch has opened */
bit  waits[NM];                         /* this incarnation has adopted its epoch, and waits for the opening */
bit  lacks[NM];                         /* its W says nothing about the block: syncing, or records lost */
bit  line[NM];
byte n[NE+1], inlog[NE+1], who[NE*S+1]; /* what the head of each epoch has ordered */
byte crashes;
/* ---- client A ---- */
byte seen, K, wn;                       /* last change of the right that it has applied; known version; number of its last write */
byte afloor, rfloor;                    /* below which a read is no seed: as A knows it, and as metadata has sent it */
bit  valid, writing, aline;
mtype rd = IDLE;
byte rk, re;                            /* K in the request, then W in the confirmed answer; the epoch of that answer */
bit  fresh;                             /* the read was sent after the last reset */
/* ---- ghosts ---- */
int  history = 1;                       /* committed versions */
byte G, done, newest, first, va, acked, vb;   /* newest committed version; committed writes; versions of: newest write, first entry, A's, B's */
byte lo, loown, tainted;
bit  outdated, successor;
byte v, t;                              /* scratch, 0 between steps */

#define HOLDS   (seen % 2 == 1)
#define AFENCED(m) HAS(mins[m], F_A)

inline commit(x) {
	history = history | BIT(x); G = x; done = done | BIT(who[x]);
	if :: who[x] != ID_OTHER && first == 0 -> first = x :: else fi;
	if :: who[x] <= ID_B -> newest = x :: else fi;
	if :: who[x] < ID_B -> va = x :: who[x] == ID_B -> vb = x :: else fi;
	assert(who[x] != tainted)                                       /* harmless */
}
inline order(id) { n[ep[m]]++; who[TOP(ep[m])] = id; inlog[ep[m]] = inlog[ep[m]] | BIT(id) }
inline reset() { valid = 0; fresh = 0 }
inline endread() { rd = IDLE; rk = 0; re = 0; fresh = 0; lo = 0; loown = 0 }
/* Member m answers with the block as of version v. */
inline check() {
	assert(HAS(history, v));                                        /* committed */
	assert(v >= loown);                                             /* own */
	assert(v >= lo || (HAS(fenced, F_A)));/* current */
	assert(!(successor && vb > 0 && v >= vb));          /* successor */
	assert((first > 0 && v >= first) || !line[m]);                  /* parent */
	if :: v < lo -> outdated = 1 :: else fi
}

#define ORDERS(id)  (serves[m] && HEAD(m) && !HAS(inlog[ep[m]], id))
#define REPORTED(j) (!HAS(cfg[op], j) || (D[j] >= NEXT(W[m], op) && !lacks[j]))
#define CONFIRMS(j) (!HAS(cfg[ep[m]], j) || (ep[j] == ep[m] && (serves[j] || waits[j])))
#define INTACT(j)   (HAS(cfg[op], j) && !lacks[j])
#define SPARE(j)    (j != m && INTACT(j))

proctype member(byte m) {
	do
	/* writes (5.2) */
	:: d_step { writing && ORDERS(wn) && !AFENCED(m) -> order(wn) }
	:: d_step { (b == WRITES || b == LEAVES || b == GONE) && ORDERS(ID_B) && !HAS(mins[m], F_B) && ep[m] >= bfloor -> order(ID_B) }
	:: d_step { FILL && ORDERS(ID_FILL) && (inlog[ep[m]] & ~BIT(ID_OTHER)) == 0 -> order(ID_FILL) }
	:: d_step { OTHER && ORDERS(ID_OTHER) -> order(ID_OTHER) }
	:: d_step { serves[m] && NEXT(D[m], ep[m]) <= TOP(ep[m]) -> D[m] = NEXT(D[m], ep[m]) }
	:: d_step { serves[m] && ep[m] == op && TAIL(m) && ALL(REPORTED) -> W[m] = NEXT(W[m], op); commit(W[m]) }
	:: d_step { serves[m] && NEXT(W[m], ep[m]) <= D[m] && HAS(history, NEXT(W[m], ep[m])) -> W[m] = NEXT(W[m], ep[m]) }
	/* failover (5.5), resync (5.6), restart, fences (5.9), lines */
	:: d_step { ne > op && ep[m] < ne && HAS(cfg[ne], m) ->
		ep[m] = ne; serves[m] = 0; waits[m] = 1; mins[m] = mins[m] | carried;
		if :: !HAS(cfg[op], m) -> D[m] = W[m] :: else fi }
	:: d_step { waits[m] && ep[m] == op -> waits[m] = 0; serves[m] = 1; W[m] = T[op] }
	:: d_step { !HAS(cfg[op], m) && ep[m] <= op && (ep[m] < op || W[m] < G) ->
		ep[m] = op; serves[m] = 0; waits[m] = 0; lacks[m] = 1; D[m] = G; W[m] = G }
	:: d_step { crashes < NC && serves[m] && ANY(SPARE) -> crashes++; serves[m] = 0; lacks[m] = 1 }
	:: d_step { serves[m] && (raised & ~mins[m]) != 0 -> mins[m] = mins[m] | raised }
	:: d_step { line[m] < mline -> line[m] = 1 }
	/* a confirmed read (5.4) is sent and looked up in one step; its answer carries W and may be late */
	:: d_step { rd == IDLE && serves[m] && TAIL(m) && ALL(CONFIRMS) && !AFENCED(m) && line[m] >= aline ->
		v = W[m]; lo = newest; loown = acked; check(); endread(); rd = ANSWERED; rk = v; re = ep[m]; fresh = 1; v = 0 }
	/* a direct read */
	:: d_step { rd == DIRECT &&
		(serves[m] || ON(NO_SERVING)) &&
		(rk <= D[m] || ON(NO_HAVE)) &&
		(!AFENCED(m) || ON(NO_FENCE)) &&
		(line[m] == aline || (ON(NO_SAME_LINE) && line[m] > aline)) ->
		if
		:: lacks[m] -> v = 0
		:: !lacks[m] && (ON(NO_BOUND) || rk > D[m]) -> v = D[m]
		:: !lacks[m] && ON(NO_PENDING) -> v = W[m]
		:: else -> v = MX(W[m], rk)
		fi;
		check();
		assert(!(ON(REACH_PENDING) && v > W[m]));
		assert(!(ON(REACH_EXCLUDED) && !HAS(cfg[op], m) && v > 0));
		assert(!(ON(REACH_REGRANT) && seen == 3 && vb > 0));
		assert(!(ON(REACH_FILLED) && aline));
		v = 0; endread() }
	od
}

#define MAYDIRECT ((HOLDS || ON(NO_RIGHT)) && (valid || ON(NO_SEED)) && (!writing || ON(NO_OVERLAP)))
#define ISDONE    (writing && HAS(done, wn))

proctype client() {
	do
	:: d_step { !writing && wn < WA -> wn++; writing = 1; if :: outdated && tainted == 0 -> tainted = wn :: else fi }
	/* The answer carries its sender's W: at least the write's version, at most the newest committed. */
	:: d_step { ISDONE -> writing = 0; acked = va; if :: !ON(NO_RAISE) -> K = MX(K, va) :: else fi }
	:: d_step { ISDONE -> writing = 0; acked = va; if :: !ON(NO_RAISE) -> K = G :: else fi }
	/* An error, or an answer without W, although blocks have changed (4.11). */
	:: d_step { ISDONE -> writing = 0; if :: !ON(NO_RESET_ERROR) -> reset() :: else fi }
	:: d_step { rd == IDLE && MAYDIRECT -> rd = DIRECT; rk = K; lo = newest; loown = acked }
	:: d_step { rd == ANSWERED -> K = (ON(NO_MAXIMUM) -> rk : MX(K, rk)); if :: (fresh || ON(NO_FRESH)) && (re >= afloor || ON(NO_FLOOR)) -> valid = 1 :: else fi; endread() }
	:: d_step { rd == DIRECT -> endread() }                         /* refused or slow: asked again */
	/* Applying a withdrawal is also its acknowledgment; so is the end of a lease. */
	:: d_step { seen < right -> seen++; afloor = rfloor; if :: !ON(NO_RESET_RIGHT) -> reset() :: else fi }
	:: d_step { aline < mline -> aline = 1; endread(); if :: !ON(NO_RESET_LINE) -> reset() :: else fi }
	od
}

#define NAMES(c)   (ne < NE && (c) < BIT(NM) && (((c)&1) && INTACT(0) || ((c)&2) && INTACT(1) || ((c)&4) && INTACT(NM-1)))
#define NAME(c)    d_step { NAMES(c) -> ne++; cfg[ne] = c; carried = raised }
#define ADOPTED(j) (!HAS(cfg[ne], j) || (ep[j] == ne && waits[j]))
#define FORMER(j)  (HAS(cfg[ne], j) && INTACT(j))
#define OF(f,id)   ((f == F_A && id < ID_B) || (f == F_B && id == ID_B))
#define PEND(f,j,s) (s <= n[op] && VER(op,s) > W[j] && OF(f, who[VER(op, (s <= S -> s : 1))]))
#define RAISED(f,j) (!HAS(cfg[op], j) || (serves[j] && ep[j] == op && HAS(mins[j], f) && !PEND(f,j,1) && !PEND(f,j,2) && !PEND(f,j,3) && !PEND(f,j,4)))
#define BEGUN(f)   (HAS(raised, f) && !HAS(fenced, f))
#define FENCE(f)   d_step { BEGUN(f) && ne == op && RAISED(f,0) && RAISED(f,1) && RAISED(f,NM-1) -> fenced = fenced | BIT(f) } \
	:: d_step { BEGUN(f) && ne > op && HAS(carried, f) -> fenced = fenced | BIT(f); floor = ne }

proctype metadata() {
	do
	:: NAME(1) :: NAME(2) :: NAME(3) :: NAME(4) :: NAME(5) :: NAME(6) :: NAME(7)
	:: d_step { ne > op && ALL(ADOPTED) && ANY(FORMER) ->
		t = 255;
		for (v : 0 .. NM-1) { if :: FORMER(v) && D[v] < t -> t = D[v] :: else fi };
		assert(t >= G);                                         /* I1: a check of this model */
		for (v : 0 .. NM-1) { if :: HAS(cfg[ne], v) -> D[v] = t; lacks[v] = 0 :: else fi };
		do :: G < t -> v = NEXT(G, op); commit(v) :: else -> break od;
		op = ne; T[op] = t; inlog[op] = done; v = 0; t = 0 }
	:: FENCE(F_A)
	:: FENCE(F_B)
	:: d_step { FILL && !mline && first > 0 -> mline = 1 }
	/* the grant: no other writer; it comes with the floor of a raise that rests on a name alone */
	:: d_step { right % 2 == 0 && seen == right && !HAS(raised, F_A) &&
		(b == NONE || b == GONE || (ON(NO_FENCED_FIRST) && b == LEAVES)) -> right++; rfloor = floor }
	/* the withdrawal: the second writer waits for A's acknowledgment, or for A's fence */
	:: d_step { WB && b == NONE -> b = WAITS; right = right + right % 2 }
	:: d_step { b == WAITS && !HAS(raised, F_A) -> raised = raised | BIT(F_A) }
	:: d_step { b == WAITS && (seen == right || HAS(fenced, F_A) || ON(NO_AWAIT)) ->
		b = WRITES; bfloor = floor; successor = HAS(fenced, F_A) }
	:: d_step { b == WRITES && !HAS(raised, F_A) -> b = LEAVES; raised = raised | BIT(F_B) }
	:: d_step { b == LEAVES && HAS(fenced, F_B) -> b = GONE }
	od
}

init {
	atomic {
		cfg[1] = BIT(NM) - 1;
		run metadata(); run client(); run member(0); run member(1);
		if :: NM > 2 -> run member(2) :: else fi
	}
}
