package mqtt

import (
	"context"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/mqttstate"
)

// countTimeout is how long a listing of sessions waits for the queue groups.
const countTimeout = 2 * time.Second

// GroupFlows holds the sessions that have unfinished flows in one queue group, or the reason why the group cannot be read.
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
		if s != nil && s.Producer == r.Producer && s.Flows.Group == group { // otherwise the record awaits its deletion
			s.LoadFlows(&r)
			sessions[s.Key] = s
		}
	}
	return GroupFlows{sessions, err}
}

// countFlows fills in the counts that queue groups store. groups has the group of each listed session, or 0.
func (s *API) countFlows(ctx context.Context, list []mqttSessionJSON, groups []uint64) {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	needed := make(map[uint64]bool)
	for _, group := range groups {
		needed[group] = true
	}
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
			j.AwaitingPubrel, j.AwaitingComp = new(len(session.Inbound)), new(len(session.Released))
		}
	}
}
