package management

import (
	"context"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/find"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/stats"
)

// newFinder creates the resource that searches for messages.
func newFinder(cfg *Config, defs api.Catalog, peers nodequery.Client) *find.API {
	engines := cfg.Engines
	if engines == nil {
		engines = func() map[uint64]*leader.Engine { return nil }
	}
	return find.New(find.Config{
		Defs: defs, Peers: peers, Nodes: cfg.Nodes, Now: cfg.Core.Clock.Now, Memory: cfg.Core.Memory,
		Engines: engines, Record: cfg.Removals, Restarted: cfg.Restarted, Connections: holderLookup{cfg.Local, cfg.Observer}.connections,
	})
}

// holderLookup finds the connections of this node's consumers.
type holderLookup struct {
	local    Local
	observer Observer
}

func (l holderLookup) connections(ctx context.Context, vhost string, holders []find.Holder) [][]find.Connection {
	const maxCandidates = 5 // for one holder; many clients may use the same consumer tag
	index := make(map[find.Holder]int, len(holders))
	for i, h := range holders {
		index[h] = i
	}
	lists := make([][]find.Connection, len(holders))
	for _, c := range l.local.Consumers(vhost) {
		i, wanted := index[find.Holder{Node: c.ChannelDetails.Node, Queue: c.Queue.Name, Tag: c.Tag}]
		if !wanted || !c.AckRequired {
			continue
		}
		lists[i] = append(lists[i], find.Connection{Name: c.ChannelDetails.ConnectionName, User: c.ChannelDetails.User})
	}
	for i, list := range lists {
		if len(list) > maxCandidates { // a few of them would suggest that the holder is among those few
			lists[i] = nil
		}
		for j := range lists[i] {
			for _, c := range l.local.Connections(list[j].Name, l.observer.Second(ctx), new(stats.Ranges)) {
				list[j].ClientName = c.UserProvidedName
			}
		}
	}
	return lists
}
