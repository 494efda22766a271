/* A model of our Raft, with its departures from etcd's. README.md says what is modelled and what is assumed.
 * MISTAKE selects a planted mistake; the checker must find each one. */
#ifndef MISTAKE
#define MISTAKE 0
#endif
#define READ_IGNORES_PROMISE 1  /* mistake */
#define PROMISE_BEFORE_SYNC 2  /* mistake */
#define FOLLOWER_COMMITS_UNSYNCED 3  /* mistake */
#define PROMISE_OUTLIVES_TERM 4  /* mistake */
#define FOLLOWER_COMMITS_OTHER_ENTRY 5  /* mistake */
#define ANY_ASKER_CONFIRMS_READ 6  /* mistake */
#define READ_BEFORE_FIRST_COMMIT 7  /* mistake */
#define LEADER_COUNTS_UNSYNCED 8  /* mistake */
#define PROMISE_TO_LEARNER 9  /* mistake in FOURTH_VOTER */
#define ONE_VOTER_RELEASES_READ 10  /* mistake */

/* CHANGE selects the one membership change. A new voter is the last member. Until then it may receive the log, as a learner
 * does, or nothing, as one that is added as a voter. */
#define REMOVAL 0  /* change */
#define THIRD_VOTER 1  /* change */
#define FOURTH_VOTER 2  /* change */
#ifndef CHANGE
#define CHANGE REMOVAL
#endif
#if CHANGE == FOURTH_VOTER
#define MEMBERS 4
#else
#define MEMBERS 3
#endif
#if CHANGE == THIRD_VOTER
#define FIRST_VOTERS 3  /* one bit for each member */
#else
#define FIRST_VOTERS 7
#endif

#ifndef TERMS
#define TERMS (MEMBERS == 4 -> 2 : 3)
#endif
#ifndef ENTRIES
#define ENTRIES 2
#endif

/* A log is a number. Each entry takes two bits, which hold its term. The first entry is in the lowest bits. */
#define LENGTH(log) ((log) == 0 -> 0 : ((log) < 4 -> 1 : ((log) < 16 -> 2 : 3)))
#define PREFIX(log, count) ((log) & ((1 << (2 * (count))) - 1))
#define TERM_AT(log, index) (((log) >> (2 * (index) - 2)) & 3)
#define LAST_TERM(log) ((log) == 0 -> 0 : TERM_AT(log, LENGTH(log)))
#define APPENDED(log, term) ((log) | ((term) << (2 * LENGTH(log))))
#define EXTENDS(log, start) (PREFIX(log, LENGTH(start)) == (start))
#define UP_TO_DATE(a, b) (LAST_TERM(a) > LAST_TERM(b) || (LAST_TERM(a) == LAST_TERM(b) && LENGTH(a) >= LENGTH(b)))
#define MAX(a, b) ((a) > (b) -> (a) : (b))
#define BIT(member) (1 << (member))
#define COUNT(set) (((set) & 1) + ((set) >> 1 & 1) + ((set) >> 2 & 1) + ((set) >> 3))
#define LAST (MEMBERS - 1)

/* The members. */
byte term[MEMBERS] = 1;
byte memory[MEMBERS], disk[MEMBERS];  /* the log, and the part of it that survives a crash */
bool leads[MEMBERS];
byte commit[MEMBERS], highest_promise[MEMBERS];  /* of a leader */
bool commits_in_term[MEMBERS];  /* a leader has committed an entry of its term */
bool promised_in_change[MEMBERS];  /* a leader has given a promise while the change was pending */
bool has_changed[MEMBERS];      /* the member has applied the membership change */

/* The network holds everything that was ever sent. Each message may arrive at any later time, repeatedly, or never. */
byte sent_log[4];                /* by term: the leader's log; any prefix may arrive */
byte acknowledged[4 * MEMBERS];  /* by term and member */
byte promised[4 * MEMBERS];      /* by term and receiver */
#define OF(term, member) (MEMBERS * (term) + (member))

/* The membership change: the log that ends with it, and the voters after it. */
byte change, later_voters;
#define VOTERS (has_changed[me] -> later_voters : FIRST_VOTERS)
#define IS_QUORUM(set) (2 * COUNT((set) & VOTERS) > COUNT(VOTERS))
#define IS_QUORUM_WITH(a, b) ((BIT(me) & VOTERS) && IS_QUORUM(BIT(me) | BIT(a) | BIT(b)))

/* What clients were told: the longest log that any member has committed. */
byte answered;

/* The one read. */
mtype = { idle, asked, indexed };
mtype read_state = idle;
byte reader, reader_term, read_needs, read_index;

/* A member may apply and answer at once, even if its own disk lacks the entry. */
inline answer(log) {
  assert(EXTENDS(log, answered) || EXTENDS(answered, log));  /* committed entries survive */
  answered = (EXTENDS(log, answered) -> log : answered)
}

/* Messages that nobody would accept any more are forgotten, which keeps the number of states small. */
inline follow(member, new_term) {
  if
  :: leads[member] ->
     acknowledged[OF(term[member], 0)] = 0; acknowledged[OF(term[member], 1)] = 0; acknowledged[OF(term[member], 2)] = 0;
     acknowledged[OF(term[member], LAST)] = 0
  :: else
  fi;
  if
  :: new_term > term[member] && MISTAKE != PROMISE_OUTLIVES_TERM -> promised[OF(term[member], member)] = 0
  :: else
  fi;
  leads[member] = false; commit[member] = 0; highest_promise[member] = 0; commits_in_term[member] = false;
  promised_in_change[member] = false;
  term[member] = new_term
}

#define LEADS_IN(member, t) (leads[member] && term[member] == t)
#define HAS_LEADER(t) (LEADS_IN(0, t) || LEADS_IN(1, t) || LEADS_IN(2, t) || LEADS_IN(LAST, t))

/* Acknowledgements leave only after the sync. */
inline sync(member) {
  disk[member] = memory[member];
  if
  :: !leads[member] && HAS_LEADER(term[member]) && LAST_TERM(memory[member]) == term[member] ->
     acknowledged[OF(term[member], member)] = LENGTH(memory[member])
  :: else
  fi
}

/* The read is linearizable. This changes no state, so every moment at which the read may end is checked. */
#define CHECK_READ(index) assert((index) >= read_needs)

/* The other members. Among three, C is B. */
#define A ((me + 1) % MEMBERS)
#define B ((me + 2) % MEMBERS)
#define C ((me + LAST) % MEMBERS)
#define INDEX_FOR_READS (MISTAKE == READ_IGNORES_PROMISE -> commit[me] : MAX(commit[me], highest_promise[me]))
#define MAY_READ (leads[me] && (commits_in_term[me] || MISTAKE == READ_BEFORE_FIRST_COMMIT))

/* No timeout is involved, so this includes the early election and the transfer. Votes follow a sync. */
#define GRANTS(voter, t) (term[voter] < t && UP_TO_DATE(memory[me], memory[voter]))
#define ELECT(a, b, t) \
  :: d_step { t <= TERMS && term[me] < t && GRANTS(a, t) && GRANTS(b, t) && IS_QUORUM_WITH(a, b) && \
              LENGTH(memory[me]) < ENTRIES -> \
       assert(sent_log[t] == 0); \
       sync(me); sync(a); sync(b); follow(me, t); follow(a, t); follow(b, t); \
       leads[me] = true; memory[me] = APPENDED(memory[me], t); sent_log[t] = memory[me] }

#define RECEIVE(t, i) \
  :: d_step { term[me] <= t && !(leads[me] && term[me] == t) && i <= LENGTH(sent_log[t]) && \
              (term[me] < t || !EXTENDS(memory[me], PREFIX(sent_log[t], i))) -> \
       follow(me, t); \
       memory[me] = (EXTENDS(memory[me], PREFIX(sent_log[t], i)) -> memory[me] : PREFIX(sent_log[t], i)) }

#define HAS(member, i) (acknowledged[OF(term[me], member)] >= i -> BIT(member) : 0)
#define HAS_SYNCED(i) (PREFIX(disk[me], i) == PREFIX(memory[me], i))
#define COUNTS_ITSELF(i) (HAS_SYNCED(i) || MISTAKE == LEADER_COUNTS_UNSYNCED -> BIT(me) : 0)
#define IS_OWN(i) (i <= LENGTH(memory[me]) && TERM_AT(memory[me], i) == term[me])
#define COMMIT(i) \
  :: d_step { leads[me] && i > commit[me] && IS_OWN(i) && IS_QUORUM(COUNTS_ITSELF(i) | HAS(A, i) | HAS(B, i) | HAS(C, i)) -> \
       commit[me] = i; commits_in_term[me] = true; answer(PREFIX(memory[me], i)) }

#define HOLDS_CHANGE (change != 0 && EXTENDS(memory[me], change))
#define MAY_PROMISE_TO(member) (IS_QUORUM_WITH(member, member) || MISTAKE == PROMISE_TO_LEARNER)
#define SEND_PROMISE(member, i) \
  promised[OF(term[me], member)] = (term[member] <= term[me] && MAY_PROMISE_TO(member) -> i : promised[OF(term[me], member)])
/* Unlike the code, this also promises while a membership change is pending, and promises the change itself. */
#define PROMISE(i) \
  :: d_step { leads[me] && i > highest_promise[me] && i > commit[me] && IS_OWN(i) && \
              (HAS_SYNCED(i) || MISTAKE == PROMISE_BEFORE_SYNC) && (MAY_PROMISE_TO(A) || MAY_PROMISE_TO(B)) -> \
       promised_in_change[me] = promised_in_change[me] || (HOLDS_CHANGE && !has_changed[me]); \
       highest_promise[me] = i; SEND_PROMISE(A, i); SEND_PROMISE(B, i); SEND_PROMISE(C, i) }

#define PROMISE_HELD (MISTAKE == PROMISE_OUTLIVES_TERM -> \
                      MAX(promised[OF(term[me], me)], promised[OF(term[me] - 1, me)]) : promised[OF(term[me], me)])
#define KEEP_PROMISE(i) \
  :: d_step { !leads[me] && i <= PROMISE_HELD && i <= LENGTH(memory[me]) && \
              (IS_OWN(i) || MISTAKE == FOLLOWER_COMMITS_OTHER_ENTRY) && \
              (HAS_SYNCED(i) || MISTAKE == FOLLOWER_COMMITS_UNSYNCED) -> answer(PREFIX(memory[me], i)) }

#define ADD_OR_REMOVE(member) \
  :: d_step { leads[me] && change == 0 && commits_in_term[me] && LENGTH(memory[me]) < ENTRIES -> \
       memory[me] = APPENDED(memory[me], term[me]); sent_log[term[me]] = memory[me]; change = memory[me]; \
       later_voters = FIRST_VOTERS ^ BIT(member) }

#define CONFIRM(voter) \
  :: d_step { read_state == indexed && reader == me && leads[me] && term[me] == reader_term && \
              term[voter] <= term[me] && IS_QUORUM_WITH(voter, voter) -> CHECK_READ(read_index) }

/* A voter that has saved a committed entry keeps it, so its report may come from any moment after the read began. */
#define IS_LEVEL(voter) (!(BIT(voter) & VOTERS) || (term[voter] == term[me] && LENGTH(disk[voter]) <= commit[me]))
#define RELEASE_UNAFFECTED \
  :: d_step { read_state == asked && MAY_READ && highest_promise[me] > commit[me] && !promised_in_change[me] && \
              IS_LEVEL(A) && (IS_LEVEL(B) || MISTAKE == ONE_VOTER_RELEASES_READ) -> CHECK_READ(commit[me]) }

proctype actions(byte me) {
end:
  do
  ELECT(A, A, 2) ELECT(B, B, 2) ELECT(A, A, 3) ELECT(B, B, 3)
  RECEIVE(1, 1) RECEIVE(1, 2) RECEIVE(1, 3) RECEIVE(2, 1) RECEIVE(2, 2) RECEIVE(2, 3) RECEIVE(3, 1) RECEIVE(3, 2) RECEIVE(3, 3)
  COMMIT(1) COMMIT(2) COMMIT(3)
  PROMISE(1) PROMISE(2) PROMISE(3)
  KEEP_PROMISE(1) KEEP_PROMISE(2) KEEP_PROMISE(3)
#if CHANGE == REMOVAL
  ADD_OR_REMOVE(me) ADD_OR_REMOVE(A)
#else
  ADD_OR_REMOVE(LAST)
#endif
  :: d_step { leads[me] && LENGTH(memory[me]) < ENTRIES ->  /* a proposal, which leaves before the leader's sync */
       memory[me] = APPENDED(memory[me], term[me]); sent_log[term[me]] = memory[me] }
  :: d_step { sync(me) }
  :: d_step { memory[me] = disk[me]; follow(me, term[me]); has_changed[me] = has_changed[me] && HOLDS_CHANGE }  /* a crash */
  :: d_step { HOLDS_CHANGE && EXTENDS(answered, change) && (!leads[me] || commit[me] >= LENGTH(change)) ->
       has_changed[me] = true }

#if MEMBERS == 4
  ELECT(C, C, 2) ELECT(A, B, 2) ELECT(A, C, 2) ELECT(B, C, 2)
#else  /* With four members, a read makes the search too large. */
  :: d_step { read_state == idle && answered != 0 ->
       read_state = asked; reader = me; reader_term = term[me]; read_needs = LENGTH(answered) }
  /* A follower's request proves that it was in the leader's term, so the two need no heartbeat round. */
  :: d_step { read_state == asked && reader != me && MAY_READ && IS_QUORUM_WITH(reader, reader) &&
              (reader_term <= term[me] || MISTAKE == ANY_ASKER_CONFIRMS_READ) -> CHECK_READ(INDEX_FOR_READS) }
  /* Any other read takes a heartbeat round. */
  :: d_step { read_state == asked && MAY_READ ->
       read_state = indexed; reader = me; reader_term = term[me]; read_index = INDEX_FOR_READS }
  CONFIRM(A) CONFIRM(B)
  RELEASE_UNAFFECTED
#endif
  od
}

/* Member 0 leads in term 1, and everything so far is committed. */
init {
  atomic {
    leads[0] = true; commits_in_term[0] = true;
    run actions(0); run actions(1); run actions(2);
#if MEMBERS == 4
    run actions(3)
#endif
  }
}
