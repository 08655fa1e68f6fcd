package mqtt

import (
	"context"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
)

// journal stores the notes of a durable session's replay with the session's flows, so that the next connection continues the replay. Before
// messages are sent, a single commit advances their search and records their packet IDs. After a node failure, an unacknowledged message is
// therefore either found by the resumed search or resent with its packet ID.
type journal struct {
	box *outbox

	turn        chan struct{} // holds a value while a commit is in progress
	unconfirmed bool          // the outcome of the last commit is unknown; only the commit in progress uses it

	// Guarded by outbox.mu.
	lastNumber uint64
	byPacketID map[uint16]*replayNote
	changed    map[*replayNote]bool // uncommitted changes; false stands for a removal
	releasing  []uint16             // packet IDs that get their PUBREL after the next commit
	scheduled  bool                 // a task is about to commit
}

// put adds or updates a note with the next commit.
func (j *journal) put(n *replayNote) {
	if n.number == 0 {
		n.number = j.lastNumber + 1
	}
	j.index(n)
	j.mark(n, true)
}

func (j *journal) index(n *replayNote) {
	j.lastNumber = max(j.lastNumber, n.number)
	if n.packetID == 0 {
		return
	}
	if j.byPacketID == nil {
		j.byPacketID = make(map[uint16]*replayNote)
	}
	j.byPacketID[n.packetID] = n
}

func (j *journal) mark(n *replayNote, keep bool) {
	if j.changed == nil {
		j.changed = make(map[*replayNote]bool)
	}
	j.changed[n] = keep
}

// remove deletes a note in the background. It does nothing for a note that is not in the journal.
func (j *journal) remove(n *replayNote) {
	delete(j.byPacketID, n.packetID)
	if len(j.byPacketID) == 0 {
		j.byPacketID = nil
	}
	delete(j.changed, n)
	if n.stored {
		j.mark(n, false)
		j.schedule()
	}
}

// release records in the background that a QoS 2 message must not be resent, and then sends its PUBREL.
func (j *journal) release(n *replayNote) {
	n.kind = noteReleased
	j.put(n)
	j.releasing = append(j.releasing, n.packetID)
	j.schedule()
}

func (j *journal) schedule() {
	if j.scheduled || j.box.closed {
		return
	}
	j.scheduled = true
	j.box.conn.spawn(func(ctx context.Context) {
		err := j.commit(ctx)
		if ctx.Err() == nil {
			j.box.conn.stopOnError(err)
		}
	})
}

// commit returns when all earlier changes are committed. The caller must not hold outbox.mu.
func (j *journal) commit(ctx context.Context) error {
	select {
	case j.turn <- struct{}{}:
		defer func() { <-j.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	b := j.box
	b.mu.Lock()
	needed := len(j.changed) > 0 || j.unconfirmed
	j.scheduled = false
	if !needed {
		j.changed = nil
	}
	b.mu.Unlock()
	if !needed {
		return nil
	}
	if err := b.conn.flows.moveIfPossible(ctx); err != nil {
		return err
	}
	change, releasing := j.takeChanges()
	err := b.conn.flows.applyInGroup(ctx, change)
	j.unconfirmed = err != nil
	if err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.closed {
		for _, id := range releasing {
			b.sendPubrel(id)
		}
	}
	return nil
}

func (j *journal) takeChanges() (change queue.FlowChange, releasing []uint16) {
	j.box.mu.Lock()
	defer j.box.mu.Unlock()
	change.Action = queue.FlowUpdate
	for n, keep := range j.changed {
		flow := mqttstate.ReplayNote{Number: n.number, Data: n.encode()}.Flow()
		if keep {
			change.Add = append(change.Add, flow)
		} else {
			change.Remove = append(change.Remove, flow.FlowKey)
		}
		n.stored = keep
	}
	releasing = j.releasing
	j.changed, j.releasing = nil, nil
	return change, releasing
}

// restoreReplay loads the notes of a resumed session. Call it after the session's subscriptions are restored.
func (b *outbox) restoreReplay(notes []mqttstate.ReplayNote) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, stored := range notes {
		n, err := decodeNote(stored)
		if err != nil {
			return err
		}
		r := b.ensureReplay()
		r.journal.index(n)
		switch {
		case n.kind == noteReleased:
			b.addFlight(n.packetID, flight{seq: n.after, qos: 2, step: released})
		case n.kind == noteSent:
			r.resends = append(r.resends, n)
		case b.subs.find("", n.filter) == nil: // the previous connection ended right after UNSUBSCRIBE
			r.journal.remove(n)
		default:
			r.searches = append(r.searches, &search{replayNote: *n, journaled: true})
		}
	}
	return nil
}
