package topology

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

// maxMoveText limits the stored reason and failure of a move.
const maxMoveText = 512

// QueueMove describes a queue's latest move between queue groups. Number is 0 if the queue has never been asked to move.
type QueueMove struct {
	Number   uint64 // increases with each move of the queue, including those that fail
	Arrival  uint64 // the number of the move that brought the queue to its group; 0 if there was none since level 7
	From, To uint64 // the groups
	Active   bool   // the move has not ended, and the queue is still in From
	Pinned   bool   // an operator has chosen the queue's group, so balancing leaves the queue there
	Reason   string // why the move was started
	Failure  string // why the move has ended with the queue in From

	Recovered bool // RecoverQueue has declared the queue, so other groups may still have it under another name

	Copied, Total uint64 // the latest report of the progress, in bytes

	wasPinned bool // before the active move; a failure restores it
}

// Separated reports whether balancing has moved the queue away from a busy group or node. Release 0.5.0 records that only in the reason.
func (m QueueMove) Separated() bool {
	return m.Failure == "" && (strings.HasPrefix(m.Reason, "queue group ") || strings.HasPrefix(m.Reason, "node "))
}

// Move returns the queue's latest move.
func (q *Queue) Move() QueueMove {
	if q.move == nil {
		return QueueMove{}
	}
	return *q.move
}

// BeginMove starts a move of a replicated queue, which the leader of its group then carries out. The command only sets the pin if the
// queue is already moving to that group, or if To equals From. The latter also clears Queue.Replicas, even for a stream. See RequireMoving.
type BeginMove struct {
	ID       queue.ID
	From, To uint64
	Pinned   bool
	Reason   string
	// Floor is the lowest number that the move may get, so that restored definitions do not repeat a number; see lineage.Floor. It must be 0
	// below level 7.
	Floor uint64
}

// ReportMove records the progress of an active move.
type ReportMove struct {
	ID                    queue.ID
	Number, Copied, Total uint64
}

// EndMove decides a move. It switches the queue if Group is the move's target, and otherwise cancels the move. The first decision stands,
// and Result.Queue shows it. A number that was never begun is accepted too: after a forced recovery or a restore, the group that has the
// queue claims it in this way.
type EndMove struct {
	ID            queue.ID
	Number, Group uint64
	Failure       string
}

// UnpinQueues lets balancing move all queues again.
type UnpinQueues struct{}

func (BeginMove) command()   {}
func (ReportMove) command()  {}
func (EndMove) command()     {}
func (UnpinQueues) command() {}

// RequireMoving returns an error if the cluster level is too low for the commands that move queues. Older nodes cannot decode them, so call
// it before proposing one.
func (t *Topology) RequireMoving() error { return t.RequireLevel(level.Sixth, "moving a queue") }

// MovingQueues lists the queues with an active move, sorted by ID.
func (t *Topology) MovingQueues() []*Queue {
	return slices.SortedFunc(maps.Values(t.moving), func(a, b *Queue) int { return cmp.Compare(a.ID, b.ID) })
}

// CheckMovable returns why the queue cannot change its group, or nil.
func (q *Queue) CheckMovable() error {
	name := queueNamed(q.VHost, q.Name)
	switch {
	case q.Stream():
		return refuse(ErrPreconditionFailed, "cannot move %v: it is a stream, whose segment files belong to its queue group; "+
			"use transfer_leadership or add_member, which act on the whole group", name)
	case q.Group == 0:
		return refuse(ErrPreconditionFailed, "cannot move %v: it is not replicated, and stays on the node where it was declared", name)
	case q.Hidden():
		return refuse(ErrPreconditionFailed, "cannot move %v: it belongs to an exchange", name)
	}
	return nil
}

func (t *Topology) beginMove(c BeginMove) (Result, error) {
	if err := t.RequireMoving(); err != nil {
		return Result{}, err
	}
	q := t.byID[c.ID]
	if q == nil {
		return Result{}, refuse(ErrNotFound, "cannot move the queue with ID %d: it was deleted", c.ID)
	}
	if err := q.CheckMovable(); err != nil && (q.Replicas == 0 || c.To != c.From) {
		return Result{}, err
	}
	m, name := q.Move(), queueNamed(q.VHost, q.Name)
	switch {
	case m.Active && m.To == c.To:
		m.Pinned = m.Pinned || c.Pinned
		return Result{Queue: t.setMove(q, q.Group, m)}, nil
	case m.Active:
		return Result{}, refuse(ErrPreconditionFailed, "%v is already moving to queue group %d; wait for that move, or cancel it", name, m.To)
	case q.Group != c.From || c.To == 0:
		return Result{}, refuse(ErrPreconditionFailed, "%v has just moved to queue group %d; try again", name, q.Group)
	case c.To == c.From && q.Replicas > 0:
		now := *q
		now.Replicas, m.Pinned = 0, c.Pinned
		q = t.setMove(&now, q.Group, m)
		t.revisions++
		return Result{Queue: q, Changes: []Change{{Kind: QueueChanged, VHost: q.VHost, Queue: q}}}, nil
	case c.To == c.From:
		m.Pinned = c.Pinned
		return Result{Queue: t.setMove(q, q.Group, m)}, nil
	}
	q = t.setMove(q, q.Group, QueueMove{
		Number: max(m.Number+1, c.Floor), Arrival: m.Arrival, From: c.From, To: c.To, Active: true,
		Pinned: c.Pinned, Reason: shortened(c.Reason), wasPinned: m.Pinned, Recovered: m.Recovered,
	})
	return Result{Queue: q, Changes: []Change{{Kind: QueueMoved, VHost: q.VHost, Queue: q}}}, nil
}

func (t *Topology) reportMove(c ReportMove) Result {
	q := t.byID[c.ID]
	if q == nil || !q.Move().Active || q.move.Number != c.Number {
		return Result{Queue: q}
	}
	m := q.Move()
	m.Copied, m.Total = c.Copied, c.Total
	return Result{Queue: t.setMove(q, q.Group, m)}
}

func (t *Topology) endMove(c EndMove) (r Result, err error) {
	if err := t.RequireMoving(); err != nil {
		return r, err
	}
	q := t.byID[c.ID]
	if q == nil || q.CheckMovable() != nil || c.Group == 0 {
		return Result{Queue: q}, nil
	}
	m, group := q.Move(), q.Group
	switch {
	case c.Number > m.Number && t.level >= level.Seventh:
		m, group = QueueMove{Number: c.Number, Arrival: m.Arrival, From: q.Group, To: c.Group, Reason: "a restore or a forced recovery had lost a move"}, c.Group
	case c.Number > m.Number:
		m, group = QueueMove{Number: c.Number, From: q.Group, To: c.Group, Reason: "a forced recovery had lost the queue's last move"}, c.Group
	case c.Number < m.Number || !m.Active:
		return Result{Queue: q}, nil
	case c.Group == m.To:
		m.Active, m.Copied, group = false, m.Total, m.To
	default:
		m.Active, m.Pinned, m.Failure = false, m.wasPinned, cmp.Or(shortened(c.Failure), "the move was canceled")
	}
	if group != q.Group && t.level >= level.Seventh {
		m.Arrival = m.Number
	}
	m.wasPinned, m.Recovered = false, q.Move().Recovered
	r.Queue = t.setMove(q, group, m)
	if group != q.Group {
		t.revisions++
		r.Changes = append(r.Changes, Change{Kind: QueueChanged, VHost: q.VHost, Queue: r.Queue})
	}
	r.Changes = append(r.Changes, Change{Kind: QueueMoved, VHost: q.VHost, Queue: r.Queue})
	return r, nil
}

func (t *Topology) unpinQueues() Result {
	var pinned []*Queue
	for _, q := range t.byID {
		if m := q.Move(); m.Pinned || m.wasPinned {
			pinned = append(pinned, q)
		}
	}
	for _, q := range pinned {
		m := q.Move()
		m.Pinned, m.wasPinned = false, false
		t.setMove(q, q.Group, m)
	}
	return Result{}
}

// setMove replaces the queue with a copy, because readers may still hold the old value.
func (t *Topology) setMove(old *Queue, group uint64, m QueueMove) *Queue {
	now := *old
	if now.Group, now.move = group, &m; m == (QueueMove{}) {
		now.move = nil
	}
	if group != old.Group {
		now.Replicas = 0
	}
	t.forget(old)
	t.keep(t.vhosts[old.VHost], &now)
	return &now
}

func shortened(text string) string { return string([]rune(text[:min(len(text), maxMoveText)])) }

// moveCommand encodes one of the commands above.
func (w *writer) moveCommand(c Command) {
	switch c := c.(type) {
	case BeginMove:
		if c.Floor == 0 {
			w.begin(kindBeginMove, c.Reason)
		} else {
			w.begin(kindBeginMoveWithFloor, c.Reason)
			w.uint(c.Floor)
		}
		w.uints(uint64(c.ID), c.From, c.To)
		w.bool(c.Pinned)
	case ReportMove:
		w.begin(kindReportMove)
		w.uints(uint64(c.ID), c.Number, c.Copied, c.Total)
	case EndMove:
		w.begin(kindEndMove, c.Failure)
		w.uints(uint64(c.ID), c.Number, c.Group)
	case UnpinQueues:
		w.begin(kindUnpinQueues)
	default:
		panic(fmt.Sprintf("topology: command of unknown kind %T", c))
	}
}

func (r *reader) moveCommand(kind byte) Command {
	switch kind {
	case kindBeginMove:
		return BeginMove{Reason: r.string(), ID: r.id(), From: r.number(), To: r.number(), Pinned: r.bool()}
	case kindBeginMoveWithFloor:
		c := BeginMove{Reason: r.string(), Floor: r.number(), ID: r.id(), From: r.number(), To: r.number(), Pinned: r.bool()}
		if c.Floor == 0 {
			r.fail("floor of a move")
		}
		return c
	case kindReportMove:
		return ReportMove{ID: r.id(), Number: r.number(), Copied: r.number(), Total: r.number()}
	case kindEndMove:
		return EndMove{Failure: r.string(), ID: r.id(), Number: r.number(), Group: r.number()}
	case kindUnpinQueues:
		return UnpinQueues{}
	}
	r.fail("unknown kind of command")
	return nil
}

func (w *writer) move(m *QueueMove) {
	w.uints(m.Number, m.From, m.To, m.Copied, m.Total)
	w.bool(m.Active)
	w.bool(m.Pinned)
	w.bool(m.wasPinned)
	w.string(m.Reason)
	w.string(m.Failure)
}

func (r *reader) move() *QueueMove {
	return &QueueMove{
		Number: r.number(), From: r.number(), To: r.number(), Copied: r.number(), Total: r.number(),
		Active: r.bool(), Pinned: r.bool(), wasPinned: r.bool(), Reason: r.string(), Failure: r.string(),
	}
}

func (w *writer) uints(list ...uint64) {
	for _, n := range list {
		w.uint(n)
	}
}

func (r *reader) number() uint64 { return r.uint(math.MaxUint64) }
