package queue

import (
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"time"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/broker/level"
)

// model is a naive reference implementation of State that stores each message separately.
type model struct {
	captures []captured

	owners   map[Ref]Owner
	queues   map[ID]*modelQueue
	sessions map[uint64]progress
	level    uint64
}

type modelQueue struct {
	settings     Settings
	live         map[uint64]modelMessage
	lives        []modelEpoch // the recovery epochs in which the queue existed
	mark         uint64
	sealed       bool
	held         Held
	dead         map[uint64]DeadLetter
	deadMessages map[uint64]modelMessage // the original messages, by dead letter number
	died         uint64                  // dead letters so far
	unaccounted  bool                    // if set, Queue.Bytes is an estimate until the queue becomes empty
	producers    map[ProducerID]*modelProducer
	scheduled    modelSchedule
	windows      modelWindows
}

// modelProducer holds the stamp numbers of all stored messages from one producer.
type modelProducer struct {
	used   time.Time
	floor  uint64
	stored map[uint64]bool
}

// duplicate records a message's stamp and reports whether the queue drops the message.
func (q *modelQueue) duplicate(s *Stamp, at time.Time) bool {
	maps.DeleteFunc(q.producers, func(_ ProducerID, p *modelProducer) bool { return at.Sub(p.used) >= ProducerIdleLimit })
	if s == nil {
		return false
	}
	for _, p := range q.producers {
		if p.used.After(at) {
			at = p.used
		}
	}
	if q.producers[s.Producer] == nil {
		q.producers[s.Producer] = &modelProducer{stored: map[uint64]bool{}}
	}
	p := q.producers[s.Producer]
	p.used, p.floor = at, max(p.floor, s.Floor)
	return s.Number < p.floor || p.stored[s.Number]
}

// modelEpoch is the range of sequence numbers assigned in one recovery epoch.
type modelEpoch struct{ first, next uint64 }

type modelMessage struct {
	ref      Ref
	body     uint64
	sized    bool // whether the queue stores this message's exact size
	passed   bool // forwarded by another queue
	returned uint32
	failed   uint32
	at       time.Time
	ttl      time.Duration
	priority *uint8 // nil if the message has no priority
	modified Modification
}

func newModel() *model {
	return &model{queues: map[ID]*modelQueue{}, sessions: map[uint64]progress{}, level: level.First}
}

// queue returns a queue, creating it if necessary.
func (m *model) queue(id ID) *modelQueue {
	q := m.queues[id]
	if q == nil {
		q = &modelQueue{live: map[uint64]modelMessage{}, lives: []modelEpoch{{1, 1}}, dead: map[uint64]DeadLetter{}, deadMessages: map[uint64]modelMessage{}}
		q.producers = map[ProducerID]*modelProducer{}
		m.queues[id] = q
	}
	return q
}

// publish applies a batch, given as the original messages in arrival order.
func (m *model) publish(index uint64, at time.Time, s Session, seq uint64, sent []sentMessage, ordinals []uint32) Result {
	p := m.sessions[s.Incarnation]
	if s.Epoch < p.epoch {
		return Result{Status: Stale, Seq: p.seq}
	}
	if s.Epoch > p.epoch {
		p = progress{epoch: s.Epoch}
	}
	if seq <= p.seq {
		refused, sealed := p.refusedOf(seq)
		return Result{Status: Repeated, Seq: p.seq, Refused: refused, Sealed: sealed}
	}
	if seq > p.seq+1 {
		return Result{Status: Gap, Seq: p.seq}
	}
	var refused []uint32
	var sealed []ID
	var duplicates uint64
	levelBefore := m.level
	for i, sm := range sent {
		if sm.stamp != nil {
			m.level = max(m.level, level.Second)
		}
		if sm.due != 0 || sm.exchange != 0 {
			m.level = max(m.level, level.Third)
		}
		taken := true
		exists := func(id ID) bool { return !m.queue(id).sealed && m.queue(id).settings != Settings{} }
		for _, id := range sm.to {
			if m.queue(id).sealed {
				sealed = append(sealed, id)
				continue
			}
			sm.windows = m.windowsFor(id, sm, levelBefore)
			if m.queue(id).duplicate(sm.stamp, at) || m.queue(id).hasID(sm.windows, sm.id, at) {
				duplicates++
				continue
			}
			if sm.passed && m.level >= level.Fourth && !slices.ContainsFunc(sm.to, exists) {
				taken = false
				continue
			}
			taken = m.queue(id).take(sm, Ref{Index: index, Ordinal: ordinals[i]}, at) && taken
		}
		if !taken {
			refused = append(refused, ordinals[i])
		}
	}
	slices.Sort(refused)
	slices.Sort(sealed)
	sealed = slices.Compact(sealed)
	p.advance(seq, refused, sealed)
	m.sessions[s.Incarnation] = p
	return Result{Status: Applied, Seq: seq, Refused: refused, Sealed: sealed, Count: duplicates}
}

func (q *modelQueue) bytes() (n uint64) {
	for _, msg := range q.live {
		n += msg.body
	}
	return n
}

// waiting returns the count and size of the pending dead letters. It returns zero until the oldest has been pending for 1 s.
func (q *modelQueue) waiting(at time.Time) (n, bytes int64) {
	if len(q.dead) == 0 || at.Before(q.dead[slices.Min(slices.Collect(maps.Keys(q.dead)))].Died.Add(time.Second)) {
		return 0, 0
	}
	for number := range q.dead {
		bytes += int64(q.deadMessages[number].body)
	}
	return int64(len(q.dead)), bytes
}

func (q *modelQueue) overflows(sm sentMessage, letters, letterBytes int64) bool {
	stored := len(q.live) + len(q.scheduled.messages)
	ready := stored - min(int(q.held.Messages), stored+int(letters))
	bytes := int64(q.bytes()+q.scheduled.bytes()) + letterBytes
	bytes -= min(int64(q.held.Bytes), bytes)
	s := &q.settings
	return (s.MaxLength.Set && int64(ready)+letters+1 > s.MaxLength.N) || (s.MaxLengthBytes.Set && bytes+int64(sm.size) > s.MaxLengthBytes.N)
}

// take offers a message to the queue and reports whether the message is confirmed.
func (q *modelQueue) take(sm sentMessage, ref Ref, at time.Time) bool {
	msg := modelMessage{ref: ref, body: uint64(sm.size), at: at, ttl: sm.ttl, sized: q.settings.MaxLengthBytes.Set, passed: sm.passed}
	if q.settings.MaxPriority > 0 || q.settings == (Settings{}) {
		msg.priority = sm.priority
	}
	letters, letterBytes := q.waiting(at)
	counted, countedBytes := letters, letterBytes
	if sm.passed {
		counted, countedBytes = 0, 0
	}
	if q.settings.Overflow != DropHead && q.overflows(sm, counted, countedBytes) {
		s := &q.settings
		full := letters > 0 && ((s.MaxLength.Set && letters+1 > s.MaxLength.N) || (s.MaxLengthBytes.Set && letterBytes+int64(sm.size) > s.MaxLengthBytes.N))
		if s.Overflow != RejectPublishDLX || !s.DeadLetters || full {
			return false
		}
		q.bury(0, msg, MaxLen, at)
		return sm.passed
	}
	q.recordID(sm.windows, sm.sentID, at)
	if !q.schedules(sm, ref, at) {
		life := &q.lives[len(q.lives)-1]
		q.live[life.next] = msg
		life.next++
	}
	if sm.stamp != nil {
		q.producers[sm.stamp.Producer].stored[sm.stamp.Number] = true
	}
	return true
}

func (q *modelQueue) next() uint64 { return q.lives[len(q.lives)-1].next }

// came returns the number of messages ever enqueued.
func (q *modelQueue) came() (n uint64) {
	for _, life := range q.lives {
		n += life.next - life.first
	}
	return n
}

// renew starts a new recovery epoch. The message count carries over.
func (q *modelQueue) renew(life uint64) {
	if life > q.next()>>epochShift {
		next := life<<epochShift + q.came() + 1
		q.lives = append(q.lives, modelEpoch{next, next})
	}
}

func (q *modelQueue) in(rs []Range) []uint64 {
	var found []uint64
	for seq := range q.live {
		if slices.ContainsFunc(rs, func(r Range) bool { return r.First <= seq && seq <= r.Last }) {
			found = append(found, seq)
		}
	}
	slices.Sort(found)
	return found
}

func (q *modelQueue) remove(seqs []uint64) uint64 {
	for _, seq := range seqs {
		delete(q.live, seq)
	}
	q.unaccounted = q.unaccounted && len(q.live) > 0
	return uint64(len(seqs))
}

// guess marks the queue's byte count as an estimate, unless the exact size of every message is known.
func (q *modelQueue) guess() {
	for _, msg := range q.live {
		q.unaccounted = q.unaccounted || !msg.sized
	}
}

func (q *modelQueue) item(seq uint64, msg modelMessage) Item {
	it := Item{Seq: seq, Ref: msg.ref, Returned: msg.returned, Failed: msg.returned, At: msg.at}
	if q.settings.Quorum {
		it.Failed = msg.failed
	}
	it.Failed -= min(it.Failed, msg.modified.Uncounted)
	it.Modification = msg.modification()
	return it
}

func (q *modelQueue) bury(seq uint64, msg modelMessage, why Reason, at time.Time) {
	q.died++
	msg.modified.dead = msg.modification() != nil
	q.dead[q.died] = DeadLetter{Number: q.died, Item: q.item(seq, msg), Reason: why, Died: at}
	q.deadMessages[q.died] = msg
}

func (q *modelQueue) kill(seqs []uint64, why Reason, at time.Time) uint64 {
	for _, seq := range seqs {
		if q.settings.DeadLetters || (why == Expired && q.settings.Delays != "") {
			q.bury(seq, q.live[seq], why, at)
		}
	}
	return q.remove(seqs)
}

func (q *modelQueue) settle(c Settle, at time.Time) (n uint64) {
	if c.Bytes == UnknownBytes && len(q.in(c.Ranges)) > 0 {
		q.guess()
	}
	for _, r := range c.Ranges {
		seqs := q.in([]Range{r})
		switch c.Kind {
		case Ack:
			n += q.remove(seqs)
		case Reject:
			n += q.kill(seqs, Rejected, at)
		case Expire:
			n += q.kill(seqs, Expired, at)
		case Drop:
			n += q.kill(seqs, MaxLen, at)
		}
	}
	return n
}

func (q *modelQueue) requeue(c Requeue, at time.Time) (n uint64) {
	for _, r := range c.Ranges { // a message in two ranges is counted twice
		var over []uint64
		for _, seq := range q.in([]Range{r}) {
			msg := q.live[seq]
			msg.returned++
			if c.Failed && q.settings.Quorum {
				msg.failed++
			}
			q.live[seq] = msg
			n++
			if limit := q.settings.DeliveryLimit; limit.Set && int64(q.item(seq, msg).Failed) > limit.N {
				over = append(over, seq)
			}
		}
		if len(over) > 0 {
			q.guess()
			n -= q.kill(over, DeliveryLimited, at)
		}
	}
	return n
}

func (q *modelQueue) purge(c Purge) uint64 {
	keep := q.in(c.Keep)
	gone := slices.DeleteFunc(q.in([]Range{{First: 0, Last: c.Through}}), func(seq uint64) bool { return slices.Contains(keep, seq) })
	if len(gone) > 0 {
		q.guess()
	}
	return q.remove(gone)
}

func (q *modelQueue) deadLettered(c DeadLettered) uint64 {
	n := len(q.dead)
	maps.DeleteFunc(q.dead, func(number uint64, _ DeadLetter) bool {
		return slices.ContainsFunc(c.Ranges, func(r Range) bool { return r.First <= number && number <= r.Last })
	})
	return uint64(n - len(q.dead))
}

func (m *model) apply(c Command, at time.Time) Result {
	on := func(id ID, f func(*modelQueue) uint64) Result {
		if q := m.queues[id]; q != nil {
			return Result{Status: Applied, Count: f(q)}
		}
		return Result{Status: NoQueue}
	}
	switch c := c.(type) {
	case Level:
		m.level = max(m.level, c.Level)
		return Result{Status: Applied, Count: m.level}
	case Configure:
		m.queue(c.Queue).settings = c.Settings
		m.configureWindows(c)
		return Result{Status: Applied}
	case Settle:
		return on(c.Queue, func(q *modelQueue) uint64 { return q.settle(c, at) })
	case Requeue:
		return on(c.Queue, func(q *modelQueue) uint64 { return q.requeue(c, at) })
	case Modify:
		m.level = max(m.level, level.Third)
		return on(c.Queue, func(q *modelQueue) uint64 { return q.modify(c) })
	case Purge:
		return on(c.Queue, func(q *modelQueue) uint64 { return q.purge(c) })
	case DeadLettered:
		return on(c.Queue, func(q *modelQueue) uint64 { return q.deadLettered(c) })
	case Held:
		return on(c.Queue, func(q *modelQueue) uint64 { q.held = c; return 0 })
	case Seal:
		return on(c.Queue, func(q *modelQueue) uint64 {
			n := len(q.live) - len(q.in(c.Held)) + len(q.scheduled.messages)
			if c.IfEmpty && m.level >= level.Fourth {
				n += len(q.dead)
			}
			q.sealed = q.sealed || !c.IfEmpty || n == 0
			return uint64(n)
		})
	case Unseal:
		return on(c.Queue, func(q *modelQueue) uint64 { q.sealed = false; return uint64(len(q.live)) })
	case Mark:
		return on(c.Queue, func(q *modelQueue) uint64 {
			if c.Term == 0 {
				q.mark = max(q.mark, c.Seq)
			} else if c.Term == scriptTerm {
				q.mark = min(q.mark, c.Seq)
			}
			return 0
		})
	case Renew:
		m.queue(c.Queue).renew(c.Life)
		return Result{Status: Applied}
	case Forget:
		return on(c.Queue, func(q *modelQueue) uint64 {
			delete(m.queues, c.Queue)
			return uint64(len(q.live) + len(q.scheduled.messages))
		})
	}
	panic(fmt.Sprintf("%T", c))
}

type sentMessage struct {
	owner    Owner
	to       []ID
	size     int
	ttl      time.Duration
	priority *uint8 // nil if the message has no priority
	passed   bool
	stamp    *Stamp
	due      int64 // 0 if the message is not scheduled
	sentID
}

// check compares a state with the model, message by message.
func (m *model) check(t rapid.TB, s *State) {
	t.Helper()
	if got, want := slices.Collect(s.Queues()), slices.Sorted(maps.Keys(m.queues)); !slices.Equal(got, want) {
		t.Fatalf("queues %v, want %v", got, want)
	}
	oldest, any := uint64(math.MaxUint64), false
	for id, want := range m.queues {
		want.check(t, s.Queue(id))
		for _, msg := range want.live {
			oldest, any = min(oldest, msg.ref.Index), true
		}
		want.scheduled.check(t, s, s.Queue(id))
		for _, it := range want.scheduled.messages {
			oldest, any = min(oldest, it.Ref.Index), true
		}
		for _, letter := range want.dead {
			oldest, any = min(oldest, letter.Ref.Index), true
		}
	}
	m.checkOwners(t, s)
	m.checkCaptures(t, s)
	if got, ok := s.OldestLive(); ok != any || (ok && got != oldest) {
		t.Fatalf("OldestLive() = %d, %v; want %d, %v", got, ok, oldest, any)
	}
}

func (want *modelQueue) check(t rapid.TB, q *Queue) {
	t.Helper()
	id := q.ID()
	if q.Messages() != uint64(len(want.live)) || q.NextSeq() != want.next() || q.Published() != want.came() || q.Mark() != want.mark || q.Sealed() != want.sealed || q.Settings() != want.settings {
		t.Fatalf("queue %d: %d messages, next %d of %d, mark %d, sealed %v, %+v; want %d, %d of %d, %d, %v, %+v", id,
			q.Messages(), q.NextSeq(), q.Published(), q.Mark(), q.Sealed(), q.Settings(),
			len(want.live), want.next(), want.came(), want.mark, want.sealed, want.settings)
	}
	seq, timed, priorities := uint64(0), false, map[uint8]bool{}
	for _, n := range slices.Sorted(maps.Keys(want.live)) {
		item := want.full(n)
		got, ok := q.After(seq)
		if !ok || !got.At.Equal(item.At) || !got.Deadline.Equal(item.Deadline) {
			t.Fatalf("queue %d: After(%d) = %+v, %v; want %+v", id, seq, got, ok, item)
		}
		got.At, got.Deadline = item.At, item.Deadline
		if !reflect.DeepEqual(got, item) {
			t.Fatalf("queue %d: After(%d) = %+v; want %+v", id, seq, got, item)
		}
		seq = n
		timed = timed || want.live[n].ttl >= 0
		priorities[item.Priority] = true
	}
	if got, ok := q.After(seq); ok {
		t.Fatalf("queue %d: After(%d) = %+v, want none", id, seq, got)
	}
	if (timed && !q.Timed()) || (len(want.live) == 0 && q.Timed()) {
		t.Fatalf("queue %d of %d messages: Timed() = %v, want %v", id, len(want.live), q.Timed(), timed)
	}
	if len(priorities) > 1 && !q.Ranked() {
		t.Fatalf("queue %d has messages of priorities %v, and does not say so", id, priorities)
	}
	for _, life := range want.lives {
		for n := life.first - 1; n <= life.next; n++ {
			msg, live := want.live[n]
			if got, ok := q.Lookup(n); ok != live || (ok && got.Ref != msg.ref) {
				t.Fatalf("queue %d: Lookup(%d) = %+v, %v; want %+v, %v", id, n, got, ok, msg, live)
			}
		}
	}
	if !want.unaccounted && q.Bytes() != want.bytes() {
		t.Fatalf("queue %d: %d bytes, want %d", id, q.Bytes(), want.bytes())
	}
	want.checkDead(t, q)
	want.checkModifications(t, q)
	checkShape(t, q)
}

// full returns the Item that After should return for a live message.
func (q *modelQueue) full(seq uint64) Item {
	msg := q.live[seq]
	it := q.item(seq, msg)
	it.Priority = min(q.settings.DefaultPriority, q.settings.MaxPriority)
	if msg.priority != nil {
		it.Priority = min(*msg.priority, q.settings.MaxPriority)
	}
	ttl := msg.ttl
	if limit := q.settings.MessageTTL; limit.Set {
		if d := time.Duration(limit.N) * time.Millisecond; ttl < 0 || d < ttl {
			ttl = d
		}
	}
	if ttl >= 0 {
		it.Deadline = msg.at.Add(ttl)
	}
	return it
}

func (want *modelQueue) checkDead(t rapid.TB, q *Queue) {
	t.Helper()
	if got := q.PendingDeadLetters(); got != uint64(len(want.dead)) {
		t.Fatalf("queue %d: %d dead letters, want %d", q.ID(), got, len(want.dead))
	}
	numbers := slices.Sorted(maps.Keys(want.dead))
	for after := uint64(0); ; {
		page := q.DeadLetters(after, 3)
		if len(page) != min(3, len(numbers)) {
			t.Fatalf("queue %d: DeadLetters(%d, 3) = %+v, want %v", q.ID(), after, page, numbers)
		}
		for _, got := range page {
			w := want.dead[numbers[0]]
			w.Failed = want.item(0, want.deadMessages[numbers[0]]).Failed // recompute Failed, because it depends on the current settings
			if !got.At.Equal(w.At) || !got.Died.Equal(w.Died) {
				t.Fatalf("queue %d: dead letter %+v, want %+v", q.ID(), got, w)
			}
			got.At, got.Died = w.At, w.Died
			if !reflect.DeepEqual(got, w) {
				t.Fatalf("queue %d: dead letter %+v, want %+v", q.ID(), got, w)
			}
			after, numbers = got.Number, numbers[1:]
		}
		if len(page) == 0 {
			return
		}
	}
}

// checkShape checks the invariants of the run lists.
func checkShape(t rapid.TB, q *Queue) {
	t.Helper()
	q.list.checkShape(t)
	q.dead.checkShape(t)
}

func (l *list) checkShape(t rapid.TB) {
	t.Helper()
	last, live, of := uint64(0), uint64(0), kinds{}
	for n := range l.chunks {
		c := l.at(n)
		if c.growing && n < len(l.chunks)-1 {
			t.Fatalf("chunk %d of %d is growing", n, len(l.chunks))
		}
		checkImage(t, c)
		if len(c.runs) == 0 || len(c.runs) > chunkRuns || (c.extras != nil && len(c.extras) != len(c.runs)) {
			t.Fatalf("chunk of %d runs, %d extras", len(c.runs), len(c.extras))
		}
		for i, r := range c.runs {
			x := c.extra(i)
			if r.first <= last || r.live == 0 || r.live > r.count || (r.live < r.count) != (x != nil && x.settled != nil) {
				t.Fatalf("run %+v, %+v behind %d", r, x, last)
			}
			if r.live < r.count && x.settled.Missing(uint32(r.first-x.base), uint32(r.last()-x.base)+1) != r.live {
				t.Fatalf("run %+v counts %+v wrongly", r, x)
			}
			last, live = r.last(), live+uint64(r.live)
			of.count(x, 1)
		}
	}
	if l.messages != live || l.kinds != of {
		t.Fatalf("%d messages in runs of %+v; counted %d, %+v", live, of, l.messages, l.kinds)
	}
}
