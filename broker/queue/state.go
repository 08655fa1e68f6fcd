package queue

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/archive"
	"github.com/warrenmq/warren/broker/queue/internal/flow"
	"github.com/warrenmq/warren/broker/queue/internal/retained"
	"github.com/warrenmq/warren/internal/lineage"
)

// State is the state machine of one queue group. It holds the group's queues and publishing sessions, and is not safe for concurrent use.
//
// It keeps one session for each node incarnation that has ever published to the group. The session count is therefore bounded by the number
// of past and present cluster nodes.
type State struct {
	queues   map[ID]*Queue
	sessions map[uint64]progress // by incarnation
	level    uint64              // the cluster level that this group's log has enabled
	totals   Totals              // sums over all queues
	holding  holding
	pending  map[ID]struct{} // the queues counted in totals.Unfinished; nil if there are none
	trial    trial
	txs      transactions

	accounting accounting
	settings   sharedSettings
	opened     *opened // see list.groupOpened

	flows  flow.Records
	claims flow.Claims

	presettled presettled
	freeze     FreezeState
	promoted   bool // queues may have a PromotedPosition

	// From level 6, for a warm standby.
	lineage lineage.History
	losses  map[ID]losses
	excess  map[ID]excess

	relocations map[ID]Relocation // from level 6
	transit     map[ID]struct{}   // the queues that are held or being copied

	windowLimit uint64 // from level 7

	retained retained.Store
	segments archive.Index

	snapshot *Snapshot // the snapshot that is being encoded, or nil

	// These fields are not replicated; see recording.go.
	recordings     recordings
	index, changed uint64 // the entry being applied, and the last one that changed a queue

	applies uint64 // number of Apply calls, used to list each touched queue only once per call; not replicated
	touched []ID
	load    load // attributes of the section being applied
}

// progress records a session's last applied batch and its recent rejections, so that a resent batch gets the same
// response.
type progress struct {
	epoch, seq uint64
	refused    []refusal // ascending
	voided     uint64    // the first of the latest VoidedBatches, or 0
}

// refusal records which messages of one batch were rejected, and which of its target queues were sealed for deletion.
type refusal struct {
	seq      uint64
	ordinals []uint32
	sealed   []ID
}

// refusalsKept is the number of recent batches per session whose rejections are kept, so that a resent batch gets the same response. This
// is enough, because an edge resends only its in-flight batches and always has fewer than this many.
const refusalsKept = 64

// refusedOf returns the rejections recorded for an earlier batch.
func (p *progress) refusedOf(seq uint64) (ordinals []uint32, sealed []ID) {
	for _, r := range p.refused {
		if r.seq == seq {
			return slices.Clone(r.ordinals), slices.Clone(r.sealed)
		}
	}
	return nil, nil
}

// advance records the next batch and its rejections. It does not modify slices shared with copies of p.
func (p *progress) advance(seq uint64, ordinals []uint32, sealed []ID) {
	p.seq = seq
	old := 0
	for old < len(p.refused) && p.refused[old].seq+refusalsKept <= seq {
		old++
	}
	p.refused = slices.Clip(p.refused[old:])
	if len(ordinals) > 0 || len(sealed) > 0 {
		p.refused = append(p.refused, refusal{seq, ordinals, sealed})
	}
	if len(p.refused) == 0 {
		p.refused = nil
	}
}

// NewState returns the state of a group before its first entry.
func NewState() *State {
	return &State{
		queues: make(map[ID]*Queue), sessions: make(map[uint64]progress), settings: make(sharedSettings), claims: make(flow.Claims),
		level: level.First, opened: newOpened(groupOpenChunks),
	}
}

// Apply applies one log entry. It is a pure function of the state and the entry. Its only clock is the entry's timestamp, and it does not
// depend on randomness, map order or I/O.
//
// Apply returns one Result per command, and the touched queues without duplicates. A queue is touched if it gains new, requeued or
// dead-lettered messages. Configuring, sealing, unsealing, purging or forgetting a queue also touches it, and so does dropping a unique
// job. The next call reuses the slice of touched queues.
func (s *State) Apply(e Entry) (answers []Result, touched []ID) {
	s.applies++
	s.touched = s.touched[:0]
	m := moment{index: e.Index, term: e.Term, at: e.AppendedAt.UnixNano(), apply: s.applies, level: s.level, totals: &s.totals, accounting: &s.accounting}
	m.segments, m.windowLimit, m.idShare, s.index = &s.segments, s.windowLimit, idShare(s), e.Index
	if len(s.recordings) > 0 {
		m.recordings = &s.recordings
	}
	answers = make([]Result, len(e.Commands))
	mirrored, current := s.copying(e.Commands)
	if m.copying = mirrored; !mirrored {
		mirrored, current = s.beginMirroring(e.Commands)
	}
	if mirrored && !current {
		for i := range answers {
			answers[i].Status = Stale
		}
		return answers, s.touched
	}
	if s.level >= level.Seventh && len(e.Commands) > 0 && s.lineage.SkipsTo(e.Term) {
		s.flows.MarkPossibleRevert()
	}
	presettles := s.presettlesOf(e)
	for i, c := range e.Commands {
		if s.freeze.Frozen && !mirrored {
			answers[i] = s.applyFrozen(m, c)
		} else {
			answers[i] = s.applyRecordingLosses(m, e.Commands[:i+1]...)
		}
		s.openLedgers()
	}
	if !s.freeze.Frozen {
		s.presettle(presettles)
	}
	if s.level >= level.Sixth && len(e.Commands) > 0 { // an entry without commands is a barrier, and changes nothing
		s.lineage.Note(e.Term, e.Index, m.at)
	}
	return answers, s.touched
}

func (s *State) apply(m moment, c Command) Result {
	switch c := c.(type) {
	case Publish:
		return s.publish(m, c)
	case Configure:
		return s.configure(Revise{Queue: c.Queue, Settings: c.Settings})
	case Revise:
		s.level = max(s.level, c.Level())
		return s.configure(c)
	case Settle:
		s.level = max(s.level, c.Level())
		if q := s.queues[c.Queue]; q != nil && c.Kind == Move {
			q.passedOn = s.index
		}
		return s.on(c.Queue, func(q *Queue) uint64 { return s.settle(m, q, c) })
	case Requeue:
		return s.on(c.Queue, func(q *Queue) uint64 { return s.requeue(m, q, c) })
	case Interrupt:
		return s.interrupt(c)
	case Modify:
		return s.modify(c)
	case DeadLettered:
		return s.on(c.Queue, func(q *Queue) uint64 { return q.removeDeadLetters(m, c.Ranges, DeadLetterConfirmed) })
	case DropDeadLetters:
		s.level = max(s.level, c.Level())
		return s.on(c.Queue, func(q *Queue) uint64 { return q.removeDeadLetters(m, c.Ranges, c.As) })
	case Held:
		return s.on(c.Queue, func(q *Queue) uint64 { q.heldMessages, q.heldBytes = c.Messages, c.Bytes; return 0 })
	case Seal:
		return s.on(c.Queue, func(q *Queue) uint64 { return s.seal(q, c) })
	case Unseal:
		return s.on(c.Queue, func(q *Queue) uint64 { return s.unseal(q) })
	case Relocate:
		return s.relocate(m, c)
	case Forget:
		s.forgetRelocation(c.Queue)
		return s.on(c.Queue, func(q *Queue) uint64 { return s.forget(m, q) })
	case Purge:
		return s.on(c.Queue, func(q *Queue) uint64 { return s.purge(m, q, c) })
	case TrimWindows:
		return s.trimWindows(m, c)
	case LimitWindows:
		s.level, s.windowLimit = max(s.level, c.Level()), c.IDs
		return Result{Status: Applied}
	case StartJobs:
		s.level = max(s.level, c.Level())
		return s.on(c.Queue, c.applyTo)
	case Level:
		return s.raise(c)
	case scheduleCommand:
		return s.applyScheduleCommand(m, c)
	case streamCommand:
		return s.applyStreamCommand(m, c)
	case Tx:
		return s.transact(m, c)
	case Restore:
		return s.restoreBackup(m, c)
	case RestoreDeduplication:
		return s.restoreDeduplication(m, c)
	case mirror:
		return s.applyMirror(m, c)
	case Renew:
		return s.enterEpoch(c)
	case Freeze:
		return s.applyFreeze(c)
	case Mirroring: // see beginMirroring
		return Result{Status: Applied}
	case MarkLost: // see applyRecordingLosses
		s.level = max(s.level, c.Level())
		return Result{Status: Applied}
	case ChangeFlows:
		return s.changeFlows(m, c)
	case MirrorClaims:
		return s.mirrorClaims(c)
	case ChangeRetained:
		s.level = max(s.level, c.Level())
		return s.changeRetained(m.index, &c)
	case LoseRetained:
		s.level = max(s.level, c.Level())
		return Result{Status: Applied, Count: s.retained.Lose(c.Refs)}
	case Presettle: // Apply runs it after the other commands
		s.level = max(s.level, c.Level())
		return Result{Status: Applied}
	case Mark:
		return s.on(c.Queue, func(q *Queue) uint64 { q.markTo(m, c); return 0 })
	default:
		panic(fmt.Sprintf("queue: command of unknown kind %T", c)) // skipping the command would make this replica diverge
	}
}

// on runs a command on one queue. The command returns the number of messages affected.
func (s *State) on(id ID, command func(*Queue) uint64) Result {
	q := s.queues[id]
	if q == nil {
		return Result{Status: NoQueue}
	}
	s.willChange(q)
	s.totals.remove(q)
	count := command(q)
	if s.freeze.Frozen { // a frozen engine proposes no removals, so it must be told of them
		s.touch(q)
	}
	if s.queues[id] == q { // the command may have deleted the queue
		s.count(q)
	}
	return Result{Status: Applied, Count: count}
}

func (s *State) touch(q *Queue) {
	if q.touched != s.applies && !q.inTransit {
		q.touched = s.applies
		s.touched = append(s.touched, q.id)
	}
}

// publish appends a batch unless the batch was already applied.
//
// Publishers can see a queue's definition before this group applies the queue's Configure command. To avoid losing their messages, publish
// creates any missing queue. If the queue had actually been deleted, the leader's reconciler removes it again.
//
// A queue that is sealed for deletion stores nothing. The response lists such queues, so that the confirm can wait for the deletion. An
// immediate confirm would lose the message if the deletion then failed.
func (s *State) publish(m moment, c Publish) Result {
	p := s.sessions[c.Session.Incarnation]
	switch {
	case c.Session.Epoch < p.epoch:
		return Result{Status: Stale, Seq: p.seq}
	case c.Session.Epoch > p.epoch:
		p = progress{epoch: c.Session.Epoch}
	}
	switch {
	case c.Seq == 0 || c.Seq > p.seq+1:
		return Result{Status: Gap, Seq: p.seq} // leave s.sessions unchanged: a new session epoch replaces the old one only when its batch 1 arrives
	case p.voided > 0 && c.Seq >= p.voided && c.Seq-p.voided < VoidedBatches:
		return Result{Status: Relocated, Seq: p.seq, Away: s.awayAmong(c.Sections)}
	case c.Seq <= p.seq:
		refused, sealed := p.refusedOf(c.Seq)
		return Result{Status: Repeated, Seq: p.seq, Refused: refused, Sealed: sealed}
	}
	if away := s.awayAmong(c.Sections); len(away) > 0 {
		p.advance(c.Seq+VoidedBatches-1, nil, nil)
		p.voided = c.Seq
		s.sessions[c.Session.Incarnation] = p
		return Result{Status: Relocated, Seq: p.seq, Away: away}
	}
	s.level = max(s.level, c.Level()) // raise the level, so that later snapshots record the level required by this batch
	var out outcome
	var sealed []ID
	if c.Refuse {
		s.reportRefused(m, &c)
		out.refused, c.Sections = c.ordinals(), nil
	}
	for i := range c.Sections {
		s.load.open(c.batch, &c.Sections[i])
		before := len(out.refused)
		for _, id := range c.Sections[i].Queues {
			q, _ := s.getOrCreate(id)
			if q.sealed {
				sealed = append(sealed, id)
				q.reportSection(m, c.batch, &c.Sections[i], NotStoredSealed)
				continue
			}
			next, died, duplicates := q.next, q.died, out.duplicates
			s.totals.remove(q)
			m.refusesMoved = s.refusesMoved(q, &c.Sections[i])
			q.publish(m, &s.load, &out)
			s.count(q)
			if q.next > next || q.died > died || c.Sections[i].Scheduled || (q.jobs != nil && out.duplicates > duplicates) {
				s.touch(q)
			}
		}
		if s.load.owners != nil { // messages with an Owner require level 3, which c.Level cannot detect because no section flag marks them
			s.level = max(s.level, level.Third)
		}
		if len(out.refused) > before && len(c.Sections[i].Queues) > 1 { // several queues may have refused the same message; list it once
			slices.Sort(out.refused[before:])
			out.refused = append(out.refused[:before], slices.Compact(out.refused[before:])...)
		}
	}
	s.load.open(nil, nil) // drop the reference to the batch, so that its memory can be freed
	slices.Sort(sealed)   // a queue can be listed more than once if it is in several sections
	sealed = slices.Compact(sealed)
	p.advance(c.Seq, out.refused, sealed)
	if s.level >= level.Trial {
		s.trial.published()
	}
	s.sessions[c.Session.Incarnation] = p
	return Result{Status: Applied, Seq: p.seq, Refused: slices.Clone(out.refused), Sealed: slices.Clone(sealed), Count: out.duplicates}
}

// getOrCreate returns a queue for modification, creating it if necessary.
func (s *State) getOrCreate(id ID) (q *Queue, isNew bool) {
	if q = s.queues[id]; q != nil {
		s.willChange(q)
		return q, false
	}
	q = s.newQueue(id)
	q.tx = s.txs.holds[id]
	s.queues[id] = q
	s.noteChange(q) // not willChange: a snapshot in progress has its own version of a forgotten queue, or none
	s.count(q)
	return q, true
}

// reason returns the dead-lettering reason for k, or 0 if this kind of settlement never dead-letters.
func (k SettleKind) reason() Reason {
	switch k {
	case Reject:
		return Rejected
	case Expire:
		return Expired
	case Drop:
		return MaxLen
	default:
		return 0
	}
}

func (s *State) settle(m moment, q *Queue, c Settle) uint64 {
	var total removed
	why := c.Kind.reason()
	died := q.died
	if why != 0 { // only reject, expire and drop respect transaction locks; a lost message, for example, must go even if locked
		c.Ranges = q.tx.unlocked(c.Ranges)
	}
	for _, r := range c.Ranges {
		if why == 0 {
			q.remove(m, r, c.Kind.counter(), &total)
		} else {
			q.kill(m, r, why, &total)
		}
	}
	if total.messages > 0 {
		if c.Bytes == UnknownBytes {
			q.subtractBytes(total.bytes)
		} else {
			q.subtractBytes(c.Bytes)
		}
	}
	if q.died > died {
		s.touch(q)
	}
	s.trimPresettled(q.id)
	return total.messages
}

func (s *State) requeue(m moment, q *Queue, c Requeue) (n uint64) {
	var total removed
	q.countsChanged = m.index
	for _, r := range q.tx.unlocked(c.Ranges) {
		n += q.requeue(r, c.Failed)
		for _, over := range q.overLimit(r) {
			q.kill(m, over, DeliveryLimited, &total)
		}
	}
	if n > 0 {
		s.touch(q)
	}
	if total.messages > 0 {
		q.subtractBytes(total.bytes)
	}
	return n - total.messages
}

// seal stops the queue from accepting messages and returns its message count, excluding unacknowledged messages. If c.IfEmpty is set, the
// queue is sealed only if that count is 0.
func (s *State) seal(q *Queue, c Seal) (n uint64) {
	n = q.Scheduled()
	for r := range between(c.Held, q.next-1) {
		n += q.live(r) + q.streamOrEmpty().archive.Live(r)
	}
	if prepared, _ := q.tx.reserved(); c.IfEmpty { // count prepared messages too, because their transaction may already have committed in another log
		n += prepared
	}
	if c.IfEmpty && s.level >= level.Fourth {
		n += q.dead.messages
	}
	if !q.sealed && (!c.IfEmpty || n == 0) {
		q.sealed = true
		s.touch(q)
	}
	return n
}

func (s *State) unseal(q *Queue) uint64 {
	if q.sealed {
		q.sealed = false
		s.touch(q)
	}
	return q.Messages()
}

func (s *State) purge(m moment, q *Queue, c Purge) uint64 {
	as := DiscardedPurged
	if q.settings.Stream { // clients cannot purge a stream, so this Purge comes from retention
		as = DiscardedRetention
	}
	s.purgeLosses(q.id, min(c.Through, q.next-1))
	var total removed
	archived := uint64(0)
	for r := range between(q.tx.withLocked(c.Keep), min(c.Through, q.next-1)) {
		if r.First == 0 {
			q.recordTrim(m, r.Last)
		}
		archived += q.removeSegments(m, r, as)
		q.remove(m, r, as, &total)
	}
	if total.messages+archived > 0 {
		q.subtractBytes(total.bytes)
		s.touch(q)
	}
	return total.messages + archived
}

// between yields the subranges of [0, through] not covered by rs. The input may be unsorted.
func between(rs []Range, through uint64) iter.Seq[Range] {
	return func(yield func(Range) bool) {
		from := uint64(0)
		for _, r := range slices.SortedFunc(slices.Values(rs), byFirst) {
			if r.First > r.Last {
				continue
			}
			if r.First > through {
				break
			}
			if r.First > from && !yield(Range{First: from, Last: r.First - 1}) {
				return
			}
			if r.Last >= through { // r reaches the end, so no gap remains; r.Last+1 below could also overflow
				return
			}
			from = max(from, r.Last+1)
		}
		yield(Range{First: from, Last: through})
	}
}

func byFirst(a, b Range) int { return cmp.Compare(a.First, b.First) }

// LastSeq returns the number of the session's last applied batch, or 0 if no batch has been applied.
func (s *State) LastSeq(session Session) uint64 {
	if p := s.sessions[session.Incarnation]; p.epoch == session.Epoch {
		return p.seq
	}
	return 0
}

// Queue returns the queue with the given ID, or nil if it is not in this group.
func (s *State) Queue(id ID) *Queue { return s.queues[id] }

// Each calls f for every queue in the group, in no particular order.
func (s *State) Each(f func(*Queue)) {
	for _, q := range s.queues {
		if !q.inTransit {
			f(q)
		}
	}
}

// Queues lists the group's queues, ascending.
func (s *State) Queues() iter.Seq[ID] { return slices.Values(s.ids()[:s.QueueCount()]) } // each CopyID sorts last

func (s *State) ids() []ID { return slices.Sorted(maps.Keys(s.queues)) }

// OldestLive returns the lowest entry index that still holds an unsettled message or a pending dead letter. The cost is O(queues + dead
// letter runs). Only dead letters need a full scan, because they are not in log order.
func (s *State) OldestLive() (index uint64, ok bool) {
	index, ok = s.txs.oldest()
	for _, first := range s.retainedStretches(nil, 0, highest) {
		if !ok || first.index < index {
			index, ok = first.index, true
		}
	}
	for _, q := range s.queues {
		if o, live := q.oldest(); live && (!ok || o < index) {
			index, ok = o, true
		}
	}
	return index, ok
}
