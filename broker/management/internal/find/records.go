package find

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/internal/broker/removal"
	"github.com/warrenmq/warren/internal/xmaps"
)

// Holder identifies a consumer, as far as a queue's leader knows it.
type Holder struct{ Node, Queue, Tag string }

// Connection is a consumer's connection.
type Connection struct {
	Name       string `json:"name"`
	ClientName string `json:"user_provided_name,omitempty"`
	User       string `json:"user"`
}

// recordRequest asks each node for the matches in its record of recent removals, and for the connections of consumers. It is sent between
// nodes as JSON, as is recordResponse, so the field names must not change.
type recordRequest struct {
	Query   removal.Query
	Queue   string    // "" for all queues and exchanges
	Hidden  []subject // to be left out of the result
	Holders []Holder
}

type recordResponse struct {
	Result      *removal.Result // nil if the node keeps no record, or ran out of time
	Subjects    []subject       // all that contributed to Result
	Restarted   bool
	Connections [][]Connection // for each element of recordRequest.Holders
}

func (a *API) localRecord(ctx context.Context, req *recordRequest) recordResponse {
	resp := recordResponse{Restarted: a.cfg.Restarted}
	if slices.ContainsFunc(req.Holders, func(h Holder) bool { return h.Node == a.scanner.self }) {
		resp.Connections = a.cfg.Connections(ctx, req.Query.VHost, req.Holders)
	}
	if a.cfg.Record == nil {
		return resp
	}
	hidden, seen := xmaps.SetOf(req.Hidden), make(map[subject]bool)
	result, err := a.cfg.Record.Search(ctx, req.Query, maxResults, func(c removal.Cause) bool {
		x := subjectOf(&c)
		if hidden[x] || (req.Queue != "" && c.Queue != req.Queue) {
			return false
		}
		seen[x] = true
		return true
	})
	if err == nil { // otherwise ctx has ended, and the missing result is reported as a gap
		resp.Result, resp.Subjects = &result, slices.Collect(maps.Keys(seen))
	}
	return resp
}

// records holds the nodes' responses to a recordRequest, reduced to what the caller may see.
type records struct {
	byNode      map[string]*recordResponse
	responding  map[string]bool // the nodes that respond to queries that every release knows
	connections map[Holder][]Connection
}

// readRecords queries all nodes. Only this node can check the caller's permissions. If removals that the caller may not see have
// affected a node's limit or counts, readRecords therefore repeats the query without them.
func readRecords(ctx context.Context, peers nodequery.Client, s *scope, req recordRequest) *records {
	r := &records{connections: make(map[Holder][]Connection)}
	var ping sync.WaitGroup
	defer ping.Wait()
	ping.Go(func() { r.responding = peers.Responding(ctx) })

	r.byNode = query[recordResponse](ctx, peers, ReadRecord, &req)
	hidden, affected := r.removeHidden(s)
	if affected {
		req.Hidden = hidden
		r.byNode = query[recordResponse](ctx, peers, ReadRecord, &req)
		r.removeHidden(s)
	}
	for node, resp := range r.byNode {
		for i, list := range resp.Connections {
			if i < len(req.Holders) && req.Holders[i].Node == node {
				r.connections[req.Holders[i]] = slices.DeleteFunc(list, func(c Connection) bool { return !s.caller.CanSeeUser(c.User) })
			}
		}
	}
	return r
}

// removeHidden removes the entries and gaps that the caller may not see, and returns their subjects.
func (r *records) removeHidden(s *scope) (hidden []subject, affected bool) {
	for _, resp := range r.byNode {
		result := resp.Result
		if result == nil {
			continue
		}
		allowed := make(map[subject]bool)
		for _, x := range resp.Subjects {
			allowed[x] = s.allows(x)
			if !allowed[x] {
				hidden = append(hidden, x)
				affected = affected || result.More || result.Truncated > 0
			}
		}
		result.Entries = slices.DeleteFunc(result.Entries, func(e removal.Entry) bool { return !allowed[subjectOf(&e.Cause)] || !s.allowsKey(&e) })
		result.Gaps = slices.DeleteFunc(result.Gaps, func(g removal.Gap) bool { return !allowed[subjectOf(&g.Cause)] })
	}
	return hidden, affected
}
