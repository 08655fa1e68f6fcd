package retained

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cmd/node/internal/standby/mqttcopy"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/wait"
)

var errOvertaken = errors.New("a later change of retained messages was committed first")

// server handles the requests of all nodes while this node leads the queue group.
type server struct {
	cfg        Config
	index      *budget.Account // only used to check whether new topics fit
	publishing *budget.Account
	// turn holds a value while a request prepares and proposes its entry. Entries therefore reach the log in the order in
	// which they were checked against the meta group's state.
	turn chan struct{}
}

func newServer(cfg Config) *server {
	return &server{
		cfg: cfg, turn: make(chan struct{}, 1),
		index: cfg.Memory.Account(budget.Queued, ""), publishing: cfg.Memory.Account(budget.Publishing, ""),
	}
}

func (s *server) serve(ctx context.Context, log leader.Log, r *mqttstate.RetainedRequest) (reply *mqttstate.RetainedReply, err error) {
	// The winner of a forced election could commit at once, but the old leader serves reads until its lease ends, and would miss the update.
	if len(r.Commands) > 0 && !log.Leased() {
		return nil, leader.ErrUnavailable
	}
	behind, err := s.awaitMeta(ctx, log, r)
	if err != nil {
		return nil, err
	}
	reply = new(mqttstate.RetainedReply)
	if (behind && !frozen(log)) || len(r.Commands) > 0 {
		reply.Statuses, err = s.commit(ctx, log, r, 0)
	}
	switch {
	case err != nil:
	case len(r.Commands) > 0:
		err = compareRestored(log, r.Commands, reply.Statuses)
	case !log.Leased():
		err = leader.ErrUnavailable
	case len(r.Scan) > 0:
		reply.Scan, err = mqttcopy.ServeScan(log, r.Scan)
	case r.Query != nil:
		reply.Page, err = readPage(log, r.Query, r.Now)
	default:
		log.Locked(func(state *queue.State) { reply.Ledger = state.Retained().Ledger() })
	}
	return reply, err
}

func appliedSerial(log leader.Log) (serial uint64) {
	log.Locked(func(state *queue.State) { serial = state.Retained().Serial() })
	return serial
}

// awaitMeta waits until this node's copy of the meta group's state is as new as the copies of the sender and of all earlier
// leaders. It reports whether the queue group lacks a forward that the sender knows of.
func (s *server) awaitMeta(ctx context.Context, log leader.Log, r *mqttstate.RetainedRequest) (behind bool, err error) {
	store, applied := s.cfg.Meta.MQTT(), appliedSerial(log)
	if len(r.Commands) > 0 { // Catch up fully: the commands may use a new virtual host, and creating one does not raise the serial number.
		err = store.Sync(ctx)
		if err != nil {
			return false, err
		}
	}
	err = store.Await(ctx, func(state *mqttstate.State) bool {
		forwards := state.ForwardsAfter(applied)
		behind = len(forwards) > 0 && forwards[0].Serial <= r.Serial
		return state.Serial() >= max(r.Serial, applied)
	})
	return behind, err
}

// commit commits all waiting forwards and then the request's commands. It returns the statuses of the commands.
func (s *server) commit(ctx context.Context, log leader.Log, r *mqttstate.RetainedRequest, expireAt uint64) ([]queue.RetainedStatus, error) {
	if !wait.Send(ctx, s.turn, struct{}{}) {
		return nil, ctx.Err()
	}
	endTurn := sync.OnceFunc(func() { <-s.turn })
	defer endTurn()
	for {
		p := s.prepare(log, r)
		p.ExpireAt = expireAt
		if len(p.Forwarded)+len(p.Changes) == 0 && expireAt == 0 {
			return nil, nil
		}
		committed := s.propose(log, p)
		// If the entry has forwards, hold s.turn until the entry is applied, so that the next entry does not repeat them.
		if len(p.Forwarded) == 0 {
			endTurn()
		}
		var o outcome
		select {
		case o = <-committed:
		case <-ctx.Done():
			o.err = ctx.Err()
		}
		if o.err != nil {
			return nil, o.err
		}
		s.logRefusedWills(p.Forwarded, o.statuses, r.Limits)
		if !p.partial {
			return o.statuses[len(p.Forwarded):], nil
		}
	}
}

// prepare builds the next log entry for a request.
func (s *server) prepare(log leader.Log, r *mqttstate.RetainedRequest) *proposal {
	p, applied := new(proposal), appliedSerial(log)
	p.MaxMessages, p.MaxBytes = uint64(r.Limits.RetainedMessages), uint64(r.Limits.RetainedBytes)
	s.cfg.Meta.MQTT().Read(func(state *mqttstate.State) {
		p.Serial = state.Serial()
		p.addForwards(state.ForwardsAfter(applied))
	})
	if !p.partial && len(r.Commands) > 0 {
		p.Sender = queue.RetainedSender{Node: r.Process.Node, Epoch: r.Process.Epoch, Number: r.Number}
		for _, u := range s.check(r) {
			p.add(u)
		}
	}
	var growth int64
	log.Locked(func(state *queue.State) { growth = p.indexGrowth(state.Retained()) })
	p.NoMemory = growth > 0 && s.index.CheckFit(growth) != nil
	return p
}

// check converts a request's commands. It rejects a command if its session was taken over or its virtual host was deleted. A takeover or
// deletion after the check is harmless: the resulting changes follow in a later log entry and override these commands.
func (s *server) check(r *mqttstate.RetainedRequest) []update {
	updates := make([]update, len(r.Commands))
	s.cfg.Meta.MQTT().Read(func(state *mqttstate.State) {
		for i, c := range r.Commands {
			updates[i], _ = updateOf(c, r.Now)
			if retain, ok := c.(mqttstate.Retain); ok && state.Fences(&retain) {
				updates[i].action = queue.RetainedRejectFenced
			}
		}
	})
	s.cfg.Meta.View(func(t *topology.Topology) {
		for i := range updates {
			if t.VHost(updates[i].vhost) == nil {
				updates[i].action = queue.RetainedRejectNoVHost
			}
		}
	})
	return updates
}

type outcome struct {
	statuses []queue.RetainedStatus
	err      error
}

// propose charges the entry to the memory budget without waiting. Each node sends only one batch at a time, and has
// already waited for a reservation if the batch is large.
func (s *server) propose(log leader.Log, p *proposal) <-chan outcome {
	batch, committed := p.Encode(p.messages), make(chan outcome, 1)
	bytes := int64(len(batch))
	s.publishing.Charge(bytes)
	log.Propose(batch, func(answers []queue.Result, err error) {
		s.publishing.Release(bytes)
		switch {
		case err != nil:
			committed <- outcome{err: err}
		case answers[0].Status != queue.Applied:
			committed <- outcome{err: errOvertaken}
		default:
			committed <- outcome{statuses: answers[0].Retained}
		}
	})
	return committed
}

func (s *server) logRefusedWills(forwarded []queue.RetainedChange, statuses []queue.RetainedStatus, limits mqttstate.Limits) {
	for i, c := range forwarded {
		if err := mqttstate.RetainedOutcome(statuses[i], c.Topic, limits).Err; err != nil {
			s.cfg.Logger.Warn("MQTT will was not retained", "vhost", c.VHost, "topic", c.Topic, "error", err)
		}
	}
}

// update is the common form of Retain, RestoreRetained and Forward.
type update struct {
	action  queue.RetainedAction
	vhost   string
	message mqttstate.Retained
	serial  uint64 // set for a Forward
}

// updateOf converts a Retain or RestoreRetained that was sent at the given time. It returns false for any other command.
func updateOf(c mqttstate.Command, now time.Time) (u update, ok bool) {
	switch c := c.(type) {
	case mqttstate.Retain:
		return update{action: c.Message.RetainAction(), vhost: c.VHost, message: mqttstate.Retained{Message: c.Message, Stored: now}}, true
	case mqttstate.RestoreRetained:
		u = update{action: queue.RetainedPutIfAbsent, vhost: c.VHost, message: c.Retained}
		if c.Overwrite {
			u.action = queue.RetainedOverwrite
		}
		return u, true
	}
	return u, false
}

// proposal collects the contents of one log entry.
type proposal struct {
	queue.ChangeRetained
	messages []queue.Message
	partial  bool // not all waiting forwards fit, so the request's commands are left for a later entry
}

// addForwards adds as many forwards as fit into a batch. It must be called before add.
func (p *proposal) addForwards(forwards []mqttstate.Forward) {
	bytes := 0
	for i, f := range forwards {
		if bytes >= batchBytes {
			p.partial, p.Serial = true, forwards[i-1].Serial
			return
		}
		bytes += requestOverhead + f.Message.Size()
		p.add(update{f.Action, f.VHost, *f.Message, f.Serial})
	}
}

func (p *proposal) add(u update) {
	m := &u.message
	c := queue.RetainedChange{Action: u.action, VHost: u.vhost, Topic: m.Topic, Size: uint32(m.Size()), Serial: u.serial}
	if m.Expiry != 0 {
		c.ExpiresAt = milliseconds(m.ExpiresAt())
	}
	if u.action.Stores() {
		p.messages = append(p.messages, m.LogMessage())
	}
	if u.serial != 0 {
		p.Forwarded = append(p.Forwarded, c)
	} else {
		p.Changes = append(p.Changes, c)
	}
}

// indexGrowth estimates the memory that the proposal's new topics need.
func (p *proposal) indexGrowth(store *queue.RetainedStore) (bytes int64) {
	const entryBytes = 24
	for _, changes := range [...][]queue.RetainedChange{p.Forwarded, p.Changes} {
		for _, c := range changes {
			if _, exists := store.Get(c.VHost, c.Topic); !exists && c.Action.Stores() {
				bytes += int64(entryBytes + len(c.Topic))
			}
		}
	}
	return bytes
}

// milliseconds converts t to Unix milliseconds. The result is at least 1, because 0 means "never expires" in the index.
func milliseconds(t time.Time) uint64 { return uint64(max(t.UnixMilli(), 1)) }
