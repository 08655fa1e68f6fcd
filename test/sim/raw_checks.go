package sim

import (
	"context"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/test/chaos/history"
)

// confirms checks and records one channel's publisher confirms. A message may be confirmed only once, and a node without a majority must
// send no confirms.
type confirms struct {
	*campaign
	client  string
	machine *Machine
	base    int // add this to a delivery tag to get the message's sequence number

	mu   sync.Mutex
	last int               // the highest sequence number so far
	sent map[int]time.Time // send times of the unconfirmed messages; nil after the channel has closed
}

// add records that message seq is about to be sent. If window messages are already unconfirmed, it returns false instead.
func (p *confirms) add(seq, window int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.sent) >= window {
		return false
	}
	p.last, p.sent[seq] = seq, time.Now()
	return true
}

func (p *confirms) confirm(tag uint64, multiple, ack bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	highest, before := p.base+int(tag), len(p.sent)
	for seq, sent := range p.sent {
		if seq > highest || (seq < highest && !multiple) {
			continue
		}
		delete(p.sent, seq)
		if ack && p.c.isolated.count(p.machine, sent, time.Now()) > 0 {
			p.c.failure("%s confirmed %s#%d without a majority", p.machine.Name, p.client, seq)
		}
		e := history.Event{Type: history.Unconfirmed, Client: p.client, Seq: seq}
		if ack {
			e.Type = history.Confirm
		}
		p.rec.Record(e)
	}
	if p.sent != nil && (highest > p.last || len(p.sent) == before) {
		p.c.failure("%s got a confirm for tag %d, which is not outstanding", p.client, tag)
	}
}

func (p *confirms) abandon() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for seq := range p.sent {
		p.rec.Record(history.Event{Type: history.Unconfirmed, Client: p.client, Seq: seq})
	}
	p.sent = nil
}

// settleTime is the time allowed for a healthy cluster to commit an acknowledgement.
const settleTime = 2 * time.Second

// copyID identifies a message in one queue.
type copyID struct {
	queue, client string
	seq           int
}

// holders tracks which consumer holds each message, to detect invalid redeliveries. A message must not be redelivered after it was
// acknowledged, or while a connected consumer still holds it.
type holders struct {
	c      *Cluster
	mu     sync.Mutex
	copies map[copyID]holder
}

type holder struct {
	client, ackedBy *Client
	ackedAt         time.Time
}

func (h *holders) deliver(id copyID, to *Client) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now, state := time.Now(), h.copies[id]
	if due := state.ackedAt.Add(settleTime); state.ackedBy != nil && !now.Before(due) {
		healthy := h.c.faults.count(nil, due, state.ackedAt.Add(-recoveryTime)) == 0
		if healthy && !state.ackedBy.endedBy(due) {
			h.c.failure("%v was delivered %v after its acknowledgement", id, now.Sub(state.ackedAt))
		}
	}
	from := state.client
	state.client = to
	h.copies[id] = state
	if from == nil || from == to || from.server.dead.Load() {
		return
	}
	time.AfterFunc(100*time.Millisecond, func() { // delay the check, because the message's previous consumer may not have noticed yet that it was disconnected
		reachable := h.c.unreachable.count(from.server.machine, now.Add(time.Nanosecond), now.Add(-recoveryTime)) == 0
		if reachable && !from.endedBy(time.Now()) {
			h.c.failure("%v was delivered while a consumer on %s held it", id, from.server.machine.Name)
		}
	})
}

// release records that a consumer no longer holds a message. Call it before the consumer acknowledges or rejects the message.
func (h *holders) release(id copyID, by *Client, ack bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	state := h.copies[id]
	if state.client == by {
		state.client = nil
	}
	if ack {
		state.ackedBy, state.ackedAt = by, time.Now()
	}
	h.copies[id] = state
}

// unexpectedException matches the client library's errors for the AMQP reply codes that no injected fault should cause.
var unexpectedException = regexp.MustCompile(`^Exception \((4\d\d|50[235]|530|540)\)`)

// checkRawHistory checks that the campaign exercised dead-lettering, and that all nodes agree on each queue and exchange of the metadata
// workload. It adds the nodes' responses to the history, so that the linearizability check also covers the final state.
func (k *campaign) checkRawHistory() {
	events, objects := k.history(), map[string]bool{}
	if !slices.ContainsFunc(events, func(e history.Event) bool { return e.Type == history.Confirm && e.Client == expiringQueue }) {
		k.c.failure("no message for %s was confirmed", expiringQueue)
	}
	for _, e := range events {
		if e.Type != history.Metadata {
			continue
		}
		objects[e.Operation.Object] = true
		if unexpectedException.MatchString(e.Detail) {
			k.c.failure("%+v: %s", *e.Operation, e.Detail)
		}
	}
	for name := range objects {
		if err := k.clients.InspectEverywhere(context.Background(), name); err != nil {
			k.c.failure("%v", err)
		}
	}
}
