package queue

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"sort"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/xmaps"
	"github.com/warrenmq/warren/internal/xslices"
)

// transactions holds a State's transaction records. Its zero value is empty.
type transactions struct {
	// coordinators has one entry for each node incarnation that ever sent a transaction, like State.sessions.
	coordinators map[uint64]*coordinator
	prepared     map[TxID]*PreparedPart
	// decisions holds the transactions that this log committed as the primary, with their participating logs. An entry must stay until
	// every participant has applied its part, because a participant that asks for the outcome treats a missing entry as an abort.
	decisions map[TxID][]TxTarget
	holds     map[ID]*txHold // reservations of the prepared parts, by queue; kept even if the queue is deleted
}

// coordinator remembers the results of one process's recent transactions, so that a repeated step has no effect.
type coordinator struct {
	epoch   uint64
	floor   uint64     // lowest transaction number whose result may still be stored
	records []txRecord // ascending, none below floor
}

type txRecord struct {
	number uint64
	result TxResult // committed or aborted
}

func (c *coordinator) search(number uint64) (int, bool) {
	return slices.BinarySearchFunc(c.records, number, func(r txRecord, n uint64) int { return cmp.Compare(r.number, n) })
}

// transact applies one step of a transaction.
func (s *State) transact(m moment, c Tx) Result {
	s.level = max(s.level, c.Level())
	m.level = s.level
	t := &s.txs
	t.advance(c)
	result, messages := t.result(c.ID), s.totals.Messages
	switch prepared := result.Status == TxPrepared; {
	case c.Step == TxFinish && prepared:
		result = s.finishPart(m, c)
	case c.Step.aborts() && (prepared || result.Status == 0):
		s.countLostPart(m, c)
		s.releasePart(c.ID)
		result = t.record(c.ID, TxResult{Status: TxAborted, Refusal: c.Refusal})
	case result.Status != 0:
	case c.Step == TxCommit || c.Step == TxPrepare:
		result = s.beginPart(m, c)
	default: // TxForget, or a TxFinish whose part was lost in a forced recovery
		result.Status = TxForgotten
	}
	a := Result{Status: Applied, Tx: result}
	a.Count = messages - min(messages, s.totals.Messages)
	return a
}

// advance drops the transaction results and commit decisions that, according to c, the coordinator no longer needs.
func (t *transactions) advance(c Tx) {
	from := c.ID.Coordinator
	for _, number := range c.Finished {
		delete(t.decisions, TxID{from, number})
	}
	known := t.coordinators[from.Incarnation]
	if known == nil || known.epoch < from.Epoch {
		known = &coordinator{epoch: from.Epoch}
		xmaps.Put(&t.coordinators, from.Incarnation, known)
	}
	if known.epoch == from.Epoch && c.Floor > known.floor {
		known.floor = c.Floor
		kept, _ := known.search(c.Floor)
		known.records = known.records[kept:]
		if len(known.records) == 0 {
			known.records = nil
		}
	}
}

// result returns a transaction's state, or status 0 if it is new. Call t.advance first, which creates the coordinator's entry.
func (t *transactions) result(id TxID) TxResult {
	if t.prepared[id] != nil {
		return TxResult{Status: TxPrepared}
	}
	if t.decisions[id] != nil {
		return TxResult{Status: TxCommitted}
	}
	c := t.coordinators[id.Coordinator.Incarnation]
	if c.forgot(id) {
		return TxResult{Status: TxForgotten}
	}
	if i, found := c.search(id.Number); found {
		return c.records[i].result
	}
	return TxResult{}
}

func (c *coordinator) forgot(id TxID) bool {
	return id.Coordinator.Epoch < c.epoch || id.Number < c.floor
}

// record remembers a final result, and returns it.
func (t *transactions) record(id TxID, result TxResult) TxResult {
	if c := t.coordinators[id.Coordinator.Incarnation]; !c.forgot(id) {
		if i, found := c.search(id.Number); !found {
			c.records = slices.Insert(c.records, i, txRecord{id.Number, result})
		}
	}
	return result
}

// beginPart validates this log's part of a new transaction, and then commits or prepares it. It aborts a part that fails validation.
func (s *State) beginPart(m moment, c Tx) TxResult {
	refusal := s.checkRelocations(c)
	if refusal.Reason == 0 {
		refusal = s.checkSettlements(c.Settlements)
	}
	if s.freeze.Frozen {
		refusal = TxRefusal{Reason: TxTimedOut}
	}
	if refusal.Reason == 0 {
		refusal = s.checkRoom(m, c.Messages.Sections)
	}
	if refusal.Reason != 0 {
		return s.txs.record(c.ID, TxResult{Status: TxAborted, Refusal: refusal})
	}
	if c.Step == TxPrepare {
		s.holdPart(s.newPreparedPart(m.index, c))
		return TxResult{Status: TxPrepared}
	}
	if len(c.Peers) > 0 {
		xmaps.Put(&s.txs.decisions, c.ID, c.Peers)
	}
	return s.applyPart(m, c.ID, c.Settlements, c.Messages)
}

// finishPart commits a prepared transaction part. The command must carry the part's messages again, or the part stays prepared.
func (s *State) finishPart(m moment, c Tx) TxResult {
	p := s.txs.prepared[c.ID]
	if messagesIn(c.Messages.Sections) != messagesIn(p.Sections) {
		return TxResult{Status: TxPrepared}
	}
	s.releasePart(c.ID)
	return s.applyPart(m, c.ID, p.Settlements, c.Messages)
}

func messagesIn(sections []Section) (n uint32) {
	for i := range sections {
		n += sections[i].Count
	}
	return n
}

func (s *State) applyPart(m moment, id TxID, settlements []TxSettlement, messages Carried) TxResult {
	for i := range settlements {
		t := &settlements[i]
		s.apply(m, t.command())
		if q := s.queues[t.Queue]; q != nil { // lower the unacknowledged totals now, without waiting for a Held command, since length limits use them
			for _, r := range t.Ranges {
				q.heldMessages -= min(q.heldMessages, r.Last-r.First+1)
			}
			q.heldBytes -= min(q.heldBytes, t.Bytes)
			q.passedOn = s.index
		}
	}
	s.publishCarried(m, messages)
	return s.txs.record(id, TxResult{Status: TxCommitted})
}

// checkSettlements prevents two transactions from settling the same message. Each message must be listed only once, and must be unsettled
// and unlocked. It also must not have been requeued since its delivery.
func (s *State) checkSettlements(settlements []TxSettlement) TxRefusal {
	type named struct {
		queue ID
		Range
	}
	var all []named
	for _, t := range settlements {
		for _, r := range t.Ranges {
			all = append(all, named{t.Queue, r})
		}
	}
	slices.SortFunc(all, func(a, b named) int { return cmp.Or(cmp.Compare(a.queue, b.queue), byFirst(a.Range, b.Range)) })
	for i := 1; i < len(all); i++ {
		if all[i].queue == all[i-1].queue && all[i].First <= all[i-1].Last {
			return TxRefusal{TxRedelivered, all[i].queue}
		}
	}
	for _, t := range settlements {
		q := s.queues[t.Queue]
		if q == nil {
			return TxRefusal{TxQueueDeleted, t.Queue}
		}
		for _, r := range t.Ranges {
			if !q.delivered(r, t.Returned) {
				return TxRefusal{TxRedelivered, t.Queue}
			}
			if len(q.tx.locksIn(r)) > 0 {
				return TxRefusal{TxLocked, t.Queue}
			}
		}
	}
	return TxRefusal{}
}

// delivered reports whether every message in r is unsettled and has not been requeued since its delivery. The last argument is the requeue
// count at delivery. A lower current count is accepted too, because a forced recovery can lose requeues.
func (q *Queue) delivered(r Range, returned uint32) bool {
	for seq := r.First; seq <= r.Last; seq++ {
		if it, ok := q.Lookup(seq); !ok || it.Returned > returned {
			return false
		}
	}
	return true
}

// checkRoom checks that each target queue has capacity for all its messages. A missing or unconfigured queue may be new, or may have just
// been deleted. Below level 4, checkRoom assumes that it is new and creates it if needed, like an ordinary publish. From level 4, it
// refuses the transaction, and the coordinator retries until the queue is configured or disappears from the definitions.
// A duplicate needs capacity too, because deduplication runs only when the messages are appended.
func (s *State) checkRoom(m moment, sections []Section) TxRefusal {
	sums := make(map[ID]waiting)
	for _, section := range sections {
		for _, id := range section.Queues {
			sum := waiting{sums[id].messages + uint64(section.Count), sums[id].bytes + section.Bytes}
			sums[id] = sum
			if q := s.queues[id]; m.level >= level.Fourth && (q == nil || q.unconfigured()) {
				return TxRefusal{TxQueueDeleting, id}
			}
			switch q, _ := s.getOrCreate(id); {
			case q.sealed:
				return TxRefusal{TxQueueDeleting, id}
			case !q.fit(q.waiting(m), 0, 0, sum.messages, sum.bytes), !q.hasRoomForIDs(s.totals.DeduplicationIDs-q.DeduplicationIDs(), sum.messages, m.idShare):
				return TxRefusal{TxQueueFull, id}
			}
		}
	}
	return TxRefusal{}
}

// PreparedPart is a transaction part awaiting the primary's decision. It must not be modified.
type PreparedPart struct {
	ID          TxID
	Primary     TxTarget
	Index       uint64    // index of the log entry holding the part's messages
	Sections    []Section // sections of the part's message batch, without their flags
	Owner       Owner     // the user who published the part's messages
	Settlements []TxSettlement
}

func (s *State) newPreparedPart(index uint64, c Tx) *PreparedPart {
	p := &PreparedPart{ID: c.ID, Primary: c.Peers[0], Index: index, Settlements: c.Settlements}
	for _, section := range c.Messages.Sections {
		p.Sections = append(p.Sections, Section{Queues: section.Queues, First: section.First, Count: section.Count, Bytes: section.Bytes})
	}
	if len(p.Sections) > 0 {
		s.load.open(c.Messages.batch, &c.Messages.Sections[0])
		p.Owner = Owner(s.load.readOwners().get(0))
		s.load.open(nil, nil) // drop the reference to the batch, so that its memory can be freed
	}
	return p
}

// txHold tracks the capacity that prepared transactions reserve in one queue, and the messages they lock. The receiver may be nil.
type txHold struct {
	messages, bytes uint64   // queue capacity reserved for prepared messages
	locks           []txLock // ascending and disjoint
}

type txLock struct {
	Range
	part *PreparedPart
}

// reserved returns the count and total body size of the prepared messages.
func (h *txHold) reserved() (messages, bytes uint64) {
	if h == nil {
		return 0, 0
	}
	return h.messages, h.bytes
}

// ReservedBytes returns the total body size reserved in the queue by prepared transactions.
func (q *Queue) ReservedBytes() uint64 {
	_, bytes := q.tx.reserved()
	return bytes
}

// locksIn returns the locks that overlap r.
func (h *txHold) locksIn(r Range) []txLock {
	if h == nil {
		return nil
	}
	rest := h.locks[sort.Search(len(h.locks), func(i int) bool { return h.locks[i].Last >= r.First }):]
	return rest[:sort.Search(len(rest), func(i int) bool { return rest[i].First > r.Last })]
}

// unlocked returns the given ranges minus the messages that prepared transactions have locked.
func (h *txHold) unlocked(ranges []Range) []Range {
	if h == nil || len(h.locks) == 0 {
		return ranges
	}
	var free []Range
	for _, r := range ranges {
		if r.First > r.Last {
			continue
		}
		for _, l := range h.locksIn(r) {
			if l.First > r.First {
				free = append(free, Range{First: r.First, Last: l.First - 1})
			}
			r.First = l.Last + 1 // cannot overflow, because sequence numbers are at most math.MaxInt64
		}
		if r.First <= r.Last {
			free = append(free, r)
		}
	}
	return free
}

// withLocked returns the given ranges plus the messages that prepared transactions have locked.
func (h *txHold) withLocked(ranges []Range) []Range {
	ranges = slices.Clip(ranges)
	for _, l := range h.locksIn(Range{First: 0, Last: highest}) {
		ranges = append(ranges, l.Range)
	}
	return ranges
}

func (s *State) holdOf(id ID) *txHold {
	if s.txs.holds[id] == nil {
		xmaps.Put(&s.txs.holds, id, &txHold{})
		if q := s.queues[id]; q != nil {
			q.tx = s.txs.holds[id]
		}
	}
	return s.txs.holds[id]
}

// lockedQueues returns the distinct queues that contain messages locked by p.
func (p *PreparedPart) lockedQueues() []ID {
	ids := xslices.Map(p.Settlements, func(t TxSettlement) ID { return t.Queue })
	slices.Sort(ids)
	return slices.Compact(ids)
}

// holdPart reserves room for a part's messages and locks its deliveries.
func (s *State) holdPart(p *PreparedPart) {
	xmaps.Put(&s.txs.prepared, p.ID, p)
	for _, section := range p.Sections {
		for _, id := range section.Queues {
			h := s.holdOf(id)
			h.messages += uint64(section.Count)
			h.bytes += section.Bytes
		}
	}
	for _, t := range p.Settlements {
		h := s.holdOf(t.Queue)
		for _, r := range t.Ranges {
			h.locks = append(h.locks, txLock{r, p})
		}
	}
	for _, id := range p.lockedQueues() {
		slices.SortFunc(s.holdOf(id).locks, func(a, b txLock) int { return byFirst(a.Range, b.Range) })
	}
}

// releasePart frees the queue capacity and message locks held by the transaction's prepared part, if it has one.
func (s *State) releasePart(tx TxID) {
	p := s.txs.prepared[tx]
	if p == nil {
		return
	}
	delete(s.txs.prepared, tx)
	for _, id := range p.lockedQueues() {
		h := s.holdOf(id)
		h.locks = slices.DeleteFunc(h.locks, func(l txLock) bool { return l.part == p })
		s.dropEmptyHold(id)
	}
	for _, section := range p.Sections {
		for _, id := range section.Queues {
			h := s.holdOf(id)
			h.messages -= uint64(section.Count)
			h.bytes -= section.Bytes
			s.dropEmptyHold(id)
		}
	}
}

func (s *State) dropEmptyHold(id ID) {
	if h := s.txs.holds[id]; h.messages == 0 && len(h.locks) == 0 {
		delete(s.txs.holds, id)
		if q := s.queues[id]; q != nil {
			q.tx = nil
		}
	}
}

// stretches returns cursors for the prepared messages in log entries [first, last].
func (t *transactions) stretches(first, last uint64) (found stretches) {
	for _, p := range t.prepared {
		if n := messagesIn(p.Sections); n > 0 && first <= p.Index && p.Index <= last {
			found = append(found, stretch{chunk: &chunk{runs: []run{{index: p.Index, count: n, live: n}}}, index: p.Index})
		}
	}
	return found
}

// oldest returns the lowest entry index that holds a prepared message.
func (t *transactions) oldest() (index uint64, ok bool) {
	for _, p := range t.prepared {
		if len(p.Sections) > 0 && (!ok || p.Index < index) {
			index, ok = p.Index, true
		}
	}
	return index, ok
}

// abortLost returns commands to abort each prepared part that has lost messages. See State.Settling.
func (t *transactions) abortLost(lost map[uint64][]uint32, step TxStep) (cs []Command) {
	for _, id := range slices.SortedFunc(maps.Keys(t.prepared), TxID.compare) {
		if _, found := lost[t.prepared[id].Index]; found {
			cs = append(cs, Tx{Step: step, ID: id, Refusal: TxRefusal{Reason: TxTimedOut}})
		}
	}
	return cs
}

// PreparedPart returns the prepared part of a transaction, or nil.
func (s *State) PreparedPart(id TxID) *PreparedPart { return s.txs.prepared[id] }

// PreparedParts returns the prepared parts, in no order.
func (s *State) PreparedParts() iter.Seq[*PreparedPart] { return maps.Values(s.txs.prepared) }

// PreparedCount returns the number of transactions that are prepared in this log and await their outcome.
func (s *State) PreparedCount() int { return len(s.txs.prepared) }

// TxDecisions yields committed transactions and their participants, in unspecified order. It omits transactions known to be fully applied.
func (s *State) TxDecisions() iter.Seq2[TxID, []TxTarget] { return maps.All(s.txs.decisions) }

// TxRecords yields each coordinator and the range of transaction numbers covered by its stored results. The order is unspecified.
func (s *State) TxRecords() iter.Seq2[Session, Range] {
	return func(yield func(Session, Range) bool) {
		for incarnation, c := range s.txs.coordinators {
			if n := len(c.records); n > 0 && !yield(Session{incarnation, c.epoch}, Range{First: c.records[0].number, Last: c.records[n-1].number}) {
				return
			}
		}
	}
}
