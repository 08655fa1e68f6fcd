package management

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/streams"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xslices"
)

// streamListRoutes returns the routes that list streams, find their offsets by time, and tell which actions are allowed.
func (s *Server) streamListRoutes(defs api.Catalog, peers nodequery.Client) []api.Route {
	cfg := &s.cfg
	if cfg.Streams.Tracking == nil {
		return nil
	}
	return slices.Concat(
		(&streams.List{Defs: defs, Peers: peers, IDs: s.queues.streamIDs, Streams: s.queues.summarizeStreams}).Routes(),
		(&streams.Seeker{Defs: defs, Readers: cfg.Streams.Readers, Now: cfg.Core.Clock.Now}).Routes(),
		(&streams.Actions{Defs: defs, Permissions: cfg.Access.Permissions, MinReplicas: s.minReplicas}).Routes(),
	)
}

// minReplicas returns 0 for an unknown group.
func (s *Server) minReplicas(group uint64) int {
	return xslices.Find(s.cfg.Nodes.Groups(), func(g GroupPlan) bool { return g.ID == group }).MinSize
}

// streamIDs implements streams.List.IDs.
func (s *queueAPI) streamIDs(vhosts []string) (ids []queue.ID) {
	for _, q := range within(s.allQueueNames(), vhosts) {
		if q.stream {
			ids = append(ids, q.id)
		}
	}
	return ids
}

// summarizeStreams implements streams.List.Streams.
func (s *queueAPI) summarizeStreams(ctx context.Context, ids []queue.ID) map[queue.ID]streams.Summary {
	names := make([]queueName, len(ids))
	for i, id := range ids {
		names[i].id = id // describeQueues needs nothing else
	}
	all := make(map[queue.ID]streams.Summary, len(names))
	for batch := range slices.Chunk(names, api.MaxPageSize) {
		for i, q := range s.describeQueues(ctx, batch, listOptions{statistics: true, settings: true}) {
			if q != nil {
				all[batch[i].id] = summarizeStream(q)
			}
		}
	}
	return all
}

func summarizeStream(q *queueJSON) streams.Summary {
	x := streams.Summary{
		Name: q.Name, VHost: q.VHost, State: q.State, Leader: q.Node, Arguments: q.Arguments, EffectivePolicy: q.EffectivePolicy, Settings: q.Settings,
	}
	f := q.queueStats
	if f == nil {
		return x
	}
	if x.State == "running" && len(q.Online) < len(q.Members) {
		x.State = streams.UnderReplicated
	}
	x.Usage = &streams.Usage{Messages: q.lengthsJSON.Messages, Bytes: f.Bytes, Consumers: f.Consumers}
	if d, ok := f.Messages["publish_details"].(details); ok && !d.Incomplete {
		x.PublishRate = &d.Rate
	}
	return x
}
