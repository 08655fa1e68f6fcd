package mqtt

import (
	"context"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/internal/xmaps"
)

// countTimeout limits the wait for the queue groups when sessions are listed.
const countTimeout = 2 * time.Second

// GroupFlows is the result of reading one queue group: either the sessions with unfinished QoS 2 flows, or an error.
type GroupFlows struct {
	Sessions map[mqttstate.Key]*mqttstate.Session
	Err      error
}

// ReadFlows reads a set of queue groups concurrently.
func ReadFlows(ctx context.Context, store mqttstate.Store, flows mqttstate.FlowStore, groups map[uint64]bool) map[uint64]*GroupFlows {
	results := make(map[uint64]*GroupFlows, len(groups))
	var reading sync.WaitGroup
	for group := range groups {
		result := new(GroupFlows)
		results[group] = result
		reading.Go(func() { *result = readGroup(ctx, store, flows, group) })
	}
	reading.Wait()
	return results
}

func readGroup(ctx context.Context, store mqttstate.Store, flows mqttstate.FlowStore, group uint64) GroupFlows {
	if flows == nil {
		return GroupFlows{Err: mqttstate.ErrUnavailable}
	}
	records, err := flows.Unfinished(ctx, group)
	sessions := make(map[mqttstate.Key]*mqttstate.Session)
	for _, r := range records {
		var s *mqttstate.Session
		store.Read(func(state *mqttstate.State) {
			s, _ = state.Session(mqttstate.Key{VHost: r.VHost, ClientID: r.ClientID})
		})
		if s != nil && s.Producer == r.Producer && s.Flows.Group == group { // skip stale records, which await deletion
			s.LoadFlows(&r)
			sessions[s.Key] = s
		}
	}
	return GroupFlows{sessions, err}
}

// countFlows reads the QoS 2 flow counts from the queue groups into list. groups[i] is the group of list[i], or 0.
func (s *API) countFlows(ctx context.Context, list []mqttSessionJSON, groups []uint64) {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	needed := xmaps.SetOf(groups)
	delete(needed, 0)
	results := ReadFlows(ctx, s.Store, s.Flows, needed)
	for i := range list {
		j, result := &list[i], results[groups[i]]
		if result == nil {
			continue
		}
		if result.Err != nil {
			j.AwaitingPubrel, j.AwaitingComp = nil, nil
		} else if session := result.Sessions[mqttstate.Key{VHost: j.VHost, ClientID: j.ClientID}]; session != nil {
			j.AwaitingPubrel, j.AwaitingComp = new(len(session.Inbound)), new(session.AwaitingPubcomp())
		}
	}
}
