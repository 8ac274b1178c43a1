/* Rules 4, 6, 12 and 26 of docs/internals/safety.md for three voters: commits, offers, read indexes, crashes and a wiped disk.
 *
 * build/model.sh runs it, and README.md has its limits. The arrays and macros allow up to TERMS=4 and LOG=3.
 *
 * What a leader has sent stays in the network, so it can arrive late, twice, out of order, or never.
 * Assumed: one leader in a term (rule 1), and that a vote flushes the log before it.
 * Left out: changes of members, leases, snapshots. An entry is its term.
 *
 * BREAK: 1 the leader offers before its flush      2 the follower takes before its flush
 *        3 the follower ignores its written term   4 the follower ignores the entry's term
 *        5 the read index ignores offers           6 only the admission ignores offers
 *        7 a follower that is not admitted takes an offer
 */
#ifndef TERMS
#define TERMS 3
#endif
#ifndef LOG
#define LOG 2
#endif
#ifndef WIPES
#define WIPES 1
#endif
#ifndef BREAK
#define BREAK 0
#endif

#define ADMITTED 0
#define EMPTY 1
#define FOLLOWING 2
#define CATCHING_UP 3

typedef Member { byte term, last, flushed, leads, phase, needs; byte log[4] };

/* The leader of a term: who it is (plus one), what it has sent, and what each member has acknowledged to it. */
typedef Term { byte by, last, commit, offered; byte log[4]; byte acked[3] };
Member m[3];
Term sent[5];

/* The longest log that any member has committed. */
byte chosen[4], chosenLast, wipes;
hidden byte k;

#define S(a) sent[m[a].term]
#define LAST_TERM(a) m[a].log[m[a].last]
#define READY(a) (m[a].leads && S(a).commit > 0)
#define READ_INDEX(a) (BREAK != 5 && S(a).offered > S(a).commit -> S(a).offered : S(a).commit)
#define CONFIRMS(b, a) (m[b].phase != EMPTY && m[b].term <= m[a].term)

inline stepDown(a) { if :: m[a].leads -> m[a].leads = 0; S(a).acked[0] = 0; S(a).acked[1] = 0; S(a).acked[2] = 0 :: else fi }
inline enter(a, t) { stepDown(a); m[a].term = t; m[a].flushed = m[a].last }
inline cut(a, n) {
  m[a].last = n;
  for (k : m[a].last + 1 .. LOG) { m[a].log[k] = 0 }
  if :: m[a].flushed > m[a].last -> m[a].flushed = m[a].last :: else fi
}

/* CHECK: no two members commit different entries, and every leader of a later term has them. */
inline commitTo(a, n) {
  for (k : 1 .. n) {
    if :: k > chosenLast -> chosen[k] = m[a].log[k]; chosenLast = k :: else -> assert(chosen[k] == m[a].log[k]) fi
  }
  for (k : m[a].term + 1 .. TERMS) { assert(sent[k].by == 0 || sent[k].log[n] == chosen[n]) }
  skip
}

/* a wins term t with the vote of b. CHECK: it has all committed entries. */
#define ELECT(a, b, t) :: d_step { t <= TERMS && sent[t].by == 0 && (t == 1 || sent[t - 1].by > 0) && (t > 1 || (a == 0 && b == 1)) \
    && m[a].phase == ADMITTED && m[b].phase == ADMITTED \
    && (LAST_TERM(a) > LAST_TERM(b) || (LAST_TERM(a) == LAST_TERM(b) && m[a].last >= m[b].last)) -> \
  enter(a, t); enter(b, t); m[a].leads = 1; sent[t].by = a + 1; sent[t].last = m[a].last; \
  for (k : 1 .. LOG) { sent[t].log[k] = m[a].log[k]; assert(k > chosenLast || chosen[k] == m[a].log[k]) }; skip }

/* OfferRule.MayTake, for an offer of term t. Both followers may have got it. */
#define TAKE(a, t, i) :: d_step { i <= sent[t].offered && sent[t].by != a + 1 && chosen[i] != m[a].log[i] \
    && i <= (BREAK == 2 -> m[a].last : m[a].flushed) && (BREAK == 7 || m[a].phase == ADMITTED) \
    && (BREAK == 3 || m[a].term == t) && (BREAK == 4 || m[a].log[i] == t) -> commitTo(a, i) }

#define IN(a, t) TAKE(a, t, 1) TAKE(a, t, 2) TAKE(a, t, 3) \
  :: d_step { m[a].phase != EMPTY && m[a].term < t && sent[t].by > 0 -> enter(a, t) }

#define AT(a, i) \
  /* An entry of the leader arrives. */ \
  :: d_step { i <= S(a).last && S(a).by != a + 1 && m[a].log[i - 1] == S(a).log[i - 1] && m[a].log[i] != S(a).log[i] -> \
    cut(a, i - 1); m[a].log[i] = S(a).log[i]; m[a].last = i } \
  /* CommitRule.OfLeader. */ \
  :: d_step { m[a].leads && i > S(a).commit && i <= m[a].flushed && m[a].log[i] == m[a].term \
      && (S(a).acked[0] >= i || S(a).acked[1] >= i || S(a).acked[2] >= i) -> commitTo(a, i); S(a).commit = i } \
  /* The leader offers an entry. */ \
  :: d_step { m[a].leads && i > S(a).offered && i > S(a).commit && m[a].log[i] == m[a].term && (BREAK == 1 || i <= m[a].flushed) -> S(a).offered = i }

#define PAIR(a, b, c) ELECT(a, b, 1) ELECT(a, b, 2) ELECT(a, b, 3) ELECT(a, b, 4) \
  /* CHECK: a read index that a majority can still confirm covers all that any member has committed. */ \
  :: d_step { READY(a) && CONFIRMS(b, a) && READ_INDEX(a) < chosenLast -> assert(READ_INDEX(a) >= chosenLast) } \
  /* The wiped member b gets its read index. */ \
  :: d_step { m[b].phase == FOLLOWING && READY(a) && (CONFIRMS(b, a) || CONFIRMS(c, a)) -> \
    m[b].phase = CATCHING_UP; m[b].needs = (BREAK == 6 -> S(a).commit : READ_INDEX(a)) }

#define MEMBER(a, b, c) PAIR(a, b, c) PAIR(a, c, b) AT(a, 1) AT(a, 2) AT(a, 3) IN(a, 1) IN(a, 2) IN(a, 3) IN(a, 4) \
  /* The leader appends. */ \
  :: d_step { m[a].leads && m[a].last < LOG -> m[a].last++; m[a].log[m[a].last] = m[a].term; S(a).last++; S(a).log[m[a].last] = m[a].term } \
  /* A flush, and its acknowledgement. The leader may count that at any later time. */ \
  :: d_step { m[a].flushed < m[a].last -> m[a].flushed++; \
    if :: !m[a].leads && m[S(a).by - 1].leads && m[S(a).by - 1].term == m[a].term && m[a].log[m[a].flushed] == m[a].term -> S(a).acked[a] = m[a].flushed :: else fi; skip } \
  /* A loss of power. */ \
  :: d_step { m[a].leads || m[a].flushed < m[a].last -> cut(a, m[a].flushed); stepDown(a); skip } \
  /* A wipe. Assumed: the leader counts no earlier acknowledgement of this member afterwards. */ \
  :: d_step { wipes < WIPES && m[a].term > 0 && m[b].phase == ADMITTED && m[c].phase == ADMITTED -> \
    wipes++; cut(a, 0); stepDown(a); m[a].term = 0; m[a].phase = EMPTY; m[a].needs = 0; S(b).acked[a] = 0; S(c).acked[a] = 0 } \
  :: d_step { m[a].phase == EMPTY && m[b].term == m[c].term -> m[a].term = m[b].term; m[a].phase = FOLLOWING } \
  :: d_step { m[a].phase == CATCHING_UP && m[a].needs <= m[a].flushed && m[a].log[m[a].needs] == chosen[m[a].needs] -> m[a].phase = ADMITTED; m[a].needs = 0 }

active proctype group() {
  do
  MEMBER(0, 1, 2)
  MEMBER(1, 2, 0)
  MEMBER(2, 0, 1)
  od
}
