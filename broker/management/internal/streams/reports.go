package streams

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/management/internal/clientlist"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
)

// Report is an element of the response to a nodequery.StreamClients request that is not part of a listing. Release 0.4.0 and earlier
// request and return one for each connection. A response to activeUses or groupUses has a single one, with only Uses.
type Report struct {
	Publishers    []Publisher
	Subscriptions []subscription
	Uses          []use `json:",omitempty"`
}

// subscription is the form of a positionedConsumer in a Report.
type subscription struct {
	Consumer Consumer
	Queue    queue.ID
	Next     uint64
}

// use stands for all subscriptions of a stream, or of one of its consumer groups.
type use struct {
	Queue         queue.ID
	Stream, Group string `json:",omitempty"` // for groupUses only
}

// These values of Request.Command ask for uses.
const (
	activeUses = "active streams" // the streams that have active subscriptions
	groupUses  = "groups"         // the groups of single active consumers
)

// useSet collects the response to activeUses or groupUses.
type useSet map[use]struct{}

func (s useSet) add(command string, u use, active, singleActive bool) {
	switch {
	case command == activeUses && active:
		s[use{Queue: u.Queue}] = struct{}{}
	case command == groupUses && singleActive:
		s[u] = struct{}{}
	}
}

// Reports responds to a request without a selection.
func (s LocalClients) Reports(req *nodequery.Request) (list []Report) {
	var scope clientlist.Scope
	if req.Name != "" {
		scope.Connections = []string{req.Name}
	}
	if len(req.Queues) == 1 {
		scope.QueueID = req.Queues[0]
	}
	uses := make(useSet)
	for c := range s.Connections(&scope) {
		switch {
		case len(req.VHosts) > 0 && !slices.Contains(req.VHosts, c.VHost):
		case req.Command == "":
			list = append(list, s.report(c))
		default:
			for _, k := range c.Subscriptions {
				uses.add(req.Command, use{k.Queue, k.Stream, k.Properties["name"]}, k.Active, k.SingleActive)
			}
		}
	}
	if len(uses) > 0 {
		list = append(list, Report{Uses: slices.AppendSeq(make([]use, 0, len(uses)), maps.Keys(uses))})
	}
	return list
}

func (s LocalClients) report(i core.StreamConnectionInfo) (r Report) {
	c := s.Identify(&i.Info)
	for _, p := range i.Publishers {
		r.Publishers = append(r.Publishers, describePublisher(c, i.VHost, &p))
	}
	for _, k := range i.Subscriptions {
		r.Subscriptions = append(r.Subscriptions, subscription{describeConsumer(c, i.VHost, &k).Consumer, k.Queue, k.Next})
	}
	return r
}

// usesOf sends activeUses or groupUses to all nodes, and returns the distinct uses, sorted. It applies the scope except for its users.
func usesOf(ctx context.Context, peers nodequery.Client, command string, scope *clientlist.Scope) []use {
	request := nodequery.Request{Kind: nodequery.StreamClients, Command: command}
	if scope.VHost != "" {
		request.VHosts = []string{scope.VHost}
	}
	if len(scope.Connections) == 1 {
		request.Name = scope.Connections[0]
	}
	if scope.QueueID != 0 {
		request.Queues = []queue.ID{scope.QueueID}
	}
	var list []use
	older := make(useSet)
	for _, r := range nodequery.Collect[Report](ctx, peers, request) {
		list = append(list, r.Uses...)
		for _, k := range r.Subscriptions {
			c := &k.Consumer
			older.add(command, use{k.Queue, c.Stream.Name, c.Properties["name"]}, c.Active, c.ActivityStatus != "up")
		}
	}
	list = slices.AppendSeq(list, maps.Keys(older))
	list = slices.DeleteFunc(list, func(u use) bool { return scope.QueueID != 0 && u.Queue != scope.QueueID })
	slices.SortFunc(list, func(a, b use) int {
		return cmp.Or(cmp.Compare(a.Stream, b.Stream), cmp.Compare(a.Group, b.Group), cmp.Compare(a.Queue, b.Queue))
	})
	return slices.Compact(list)
}

func unpackPublishers(elements [][]byte) (clientlist.Source[Publisher], error) {
	reports, err := clientlist.Decode[Report](elements)
	var items []clientlist.Item[Publisher]
	for _, r := range reports {
		for _, p := range r.Publishers {
			items = append(items, itemOf(p.Stream, p.Connection.Name, p.Connection.User, p.ID, func() Publisher { return p }))
		}
	}
	return func(*clientlist.Scope) iter.Seq[clientlist.Item[Publisher]] { return slices.Values(items) }, err
}

func unpackConsumers(elements [][]byte) (clientlist.Source[positionedConsumer], error) {
	reports, err := clientlist.Decode[Report](elements)
	return func(scope *clientlist.Scope) iter.Seq[clientlist.Item[positionedConsumer]] {
		var items []clientlist.Item[positionedConsumer]
		for _, r := range reports {
			for _, k := range r.Subscriptions {
				c := &k.Consumer
				describe := func() positionedConsumer { return positionedConsumer{*c, k.Queue, k.Next}.withLag(scope.Bounds) }
				items = append(items, itemOf(c.Stream, c.Connection.Name, c.Connection.User, c.ID, describe))
			}
		}
		return slices.Values(items)
	}, err
}
