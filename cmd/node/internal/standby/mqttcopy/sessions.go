package mqttcopy

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"weak"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cmd/node/internal/standby/setsync"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/standby/pair"
)

const (
	// sessionsPerLock is the number of sessions that a scan examines while it holds the meta group's lock.
	sessionsPerLock = 1024
	// maxSessionBytes limits an encoded session, so that it fits into one command of the meta group.
	maxSessionBytes = 1<<20 - 4096
)

// sessions is the set of MQTT sessions. A value is an encoded mqttstate.Session with the primary's queue IDs.
type sessions struct {
	cfg    *Config
	digest atomic.Pointer[sessionDigests]
}

// sessionsVersion identifies everything that the items depend on.
type sessionsVersion struct {
	pairID   string
	standby  bool
	shift    int64
	state    weak.Pointer[mqttstate.State] // installing a snapshot replaces the state
	revision uint64
	flows    uint64 // a hash of the flow records and the recovery epochs
}

type sessionDigests struct {
	version sessionsVersion
	table   *setsync.Table
}

type sessionView struct {
	*sessions
	version sessionsVersion
	epochs  map[uint64]uint64
	flows   map[flowKey]*queue.FlowRecord
}

type flowKey struct {
	group    uint64
	producer queue.ProducerID
}

// View implements setsync.Store. A standby reads no flows from its queue groups, because copied sessions have none there.
func (s *sessions) View(ctx context.Context, p pair.State) (setsync.View, error) {
	v := &sessionView{sessions: s, version: sessionsVersion{pairID: p.ID, standby: p.Role == pair.Standby, shift: p.Shift}}
	if err := s.cfg.Current(ctx); err != nil {
		return nil, err
	}
	var count int
	s.cfg.Store.Read(func(state *mqttstate.State) {
		v.version.state, v.version.revision, count = weak.Make(state), state.Revision(), state.Stats().Sessions
	})
	if v.version.standby || count == 0 {
		return v, nil
	}
	return v, v.readFlows(ctx)
}

// readFlows reads the unfinished flows. A flow that changes during the round may be missed. That is harmless, because the final round of
// a switchover sees no changes, and a forced promotion forgets the flows.
func (v *sessionView) readFlows(ctx context.Context) error {
	v.epochs, v.flows = v.cfg.RecoveryEpochs(), make(map[flowKey]*queue.FlowRecord)
	for _, group := range slices.Sorted(maps.Keys(v.epochs)) {
		if slices.Contains(round.Skipped(ctx), group) {
			continue
		}
		records, err := v.cfg.Unfinished(ctx, group)
		if err != nil {
			return err
		}
		for i := range records {
			v.flows[flowKey{group, records[i].Producer}] = &records[i]
		}
		v.version.flows += setsync.Hash(v.version.pairID, setsync.Item{
			Key: fmt.Append(nil, group, v.epochs[group]), Value: queue.FlowPage{Records: records}.Encode(),
		})
	}
	return nil
}

// Digests implements setsync.View.
func (v *sessionView) Digests(ctx context.Context) (*setsync.Table, error) {
	if cached := v.digest.Load(); cached != nil && cached.version == v.version {
		return cached.table, nil
	}
	table, err := setsync.TableOf(v.version.pairID, func(visit func(setsync.Item) error) error { return v.Scan(ctx, nil, visit) })
	if err == nil {
		v.digest.Store(&sessionDigests{v.version, table})
	}
	return table, err
}

// Scan implements setsync.View.
func (v *sessionView) Scan(ctx context.Context, buckets *setsync.Selection, visit func(setsync.Item) error) error {
	var key []byte
	for from, more := (mqttstate.Key{}), true; more; {
		var page []*mqttstate.Session
		v.cfg.Store.Read(func(state *mqttstate.State) {
			examined := 0
			for s := range state.AllSessions(from) {
				if examined++; examined > sessionsPerLock {
					from = s.Key
					return
				}
				if key = appendKey(key[:0], s.VHost, s.ClientID); buckets.Has(key) && (v.version.standby || isCopied(s)) {
					page = append(page, s.Clone())
				}
			}
			more = false
		})
		for _, s := range page {
			key = appendKey(key[:0], s.VHost, s.ClientID)
			if err := cmp.Or(ctx.Err(), visit(setsync.Item{Key: key, Value: v.encode(s)})); err != nil {
				return err
			}
		}
	}
	return nil
}

// isCopied reports whether a session is copied. One that ends with its connection is copied only if it may have a replicated queue, so
// that its expiry after a promotion deletes that queue.
func isCopied(s *mqttstate.Session) bool { return s.Expiry > 0 || s.HasQueue || len(s.Shares) > 0 }

// encode converts a clone of a session to its value. A standby's own former session keeps its owner, will and location of flows, so it
// differs from the primary's and is replaced.
func (v *sessionView) encode(s *mqttstate.Session) []byte {
	if v.version.standby {
		shiftQueues(s, -v.version.shift)
		return s.Encode()
	}
	if group := s.Flows.Group; group != 0 {
		// The record's NextNumber is left out, because it changes with each message. A promotion jumps beyond it.
		record := queue.FlowRecord{Epoch: v.epochs[group]}
		if stored := v.flows[flowKey{group, s.Producer}]; stored != nil {
			record.Flows = stored.Flows
			if stored.Epoch == record.Epoch { // otherwise all its flows precede the latest recovery
				record.StaleBelow = stored.StaleBelow
			}
		}
		staleBelow := s.LoadFlows(&record)
		s.Inbound = slices.DeleteFunc(s.Inbound, func(in mqttstate.Inbound) bool { return in.Number < staleBelow })
	}
	s.Owner, s.Will, s.Flows = mqttstate.Owner{}, nil, mqttstate.FlowLocation{}
	return s.Encode()
}

// shiftQueues adds shift to the queue IDs of a session's outbound flows. It sorts them again, because the ID of a queue that was deleted
// before the first copy can wrap around.
func shiftQueues(s *mqttstate.Session, shift int64) {
	for i := range s.Released {
		s.Released[i].Queue += queue.ID(shift)
	}
	for i := range s.Pinned {
		s.Pinned[i].Queue += queue.ID(shift)
	}
	slices.SortStableFunc(s.Released, func(a, b mqttstate.Delivery) int { return cmp.Compare(a.Queue, b.Queue) })
	slices.SortStableFunc(s.Pinned, func(a, b mqttstate.Pinned) int { return cmp.Compare(a.Queue, b.Queue) })
}

// Write implements setsync.Store.
func (s *sessions) Write(ctx context.Context, p pair.State, puts []setsync.Item, deletes [][]byte) error {
	var c mqttstate.MirrorSessions
	for _, item := range puts {
		session, err := decodeSession(item)
		if err != nil {
			return err
		}
		shiftQueues(session, p.Shift)
		c.Put = append(c.Put, session)
	}
	for _, key := range deletes {
		vhost, clientID, err := parseKey(key)
		if err != nil {
			return err
		}
		c.Delete = append(c.Delete, mqttstate.Key{VHost: vhost, ClientID: clientID})
	}
	var growth int64
	s.cfg.Store.Read(func(state *mqttstate.State) {
		for _, session := range c.Put {
			bytes, _ := state.Growth(mqttstate.Open{Key: session.Key})
			growth += bytes
		}
	})
	if err := s.cfg.checkFit(budget.Definitions, int(growth)); err != nil {
		return err
	}
	return s.cfg.Store.Mirror(ctx, p.Epoch, c)
}

func decodeSession(item setsync.Item) (*mqttstate.Session, error) {
	if len(item.Value) > maxSessionBytes {
		_, clientID, _ := parseKey(item.Key)
		return nil, fmt.Errorf("the session of client %.300q has %d bytes of unfinished messages and shared subscriptions, and the limit is %d; "+
			"delete the session on the primary", clientID, len(item.Value), maxSessionBytes)
	}
	session, err := mqttstate.DecodeSession(item.Value)
	if err != nil {
		return nil, malformed(err)
	}
	if !bytes.Equal(item.Key, appendKey(nil, session.VHost, session.ClientID)) {
		return nil, round.ErrMalformed
	}
	return session, nil
}

// CheckLimits implements setsync.Store.
func (s *sessions) CheckLimits(multiple int64) error {
	var count int64
	s.cfg.Store.Read(func(state *mqttstate.State) { count = int64(state.Stats().Sessions) })
	if limit := s.cfg.Store.Limits().Sessions; count/multiple > limit {
		return fmt.Errorf("%w: the standby has %d sessions, and its limit is %d; give it the primary's limit", mqttstate.ErrLimit, count, limit)
	}
	return nil
}
