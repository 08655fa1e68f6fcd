package links

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/worker"
	"github.com/warrenmq/warren/internal/xmaps"
	"github.com/warrenmq/warren/internal/xslices"
)

// A list takes its rows from this node's definitions, and asks the nodes only for the reports of the rows that it describes. Release 0.4.0
// and earlier ignore the selection of a request, and return all their reports.

// onlyDown is the Command of a request for the reports of the workers that are neither running nor starting.
const onlyDown = "down"

func isDown(state worker.State) bool { return state != worker.Running && state != worker.Starting }

// encodeKey returns a key as an element of a request's Owners. Only the last part may contain a space.
func encodeKey(key worker.Key) string {
	return string(key.Kind) + " " + url.PathEscape(key.VHost) + " " + key.Name
}

// decodeKey returns the zero key, which no worker has, for a text that encodeKey did not return.
func decodeKey(text string) worker.Key {
	kind, rest, _ := strings.Cut(text, " ")
	escaped, name, _ := strings.Cut(rest, " ")
	vhost, err := url.PathUnescape(escaped)
	if err != nil {
		return worker.Key{}
	}
	return worker.Key{Kind: worker.Kind(kind), VHost: vhost, Name: name}
}

// LocalReports returns the state of the shovels and federation links on this node that a request selects.
func (s *API) LocalReports(req *nodequery.Request) []worker.Report {
	supervisor := s.supervisor()
	switch {
	case supervisor == nil:
		return nil
	case len(req.Owners) > 0:
		return supervisor.ReportsOf(xslices.Map(req.Owners, decodeKey))
	case req.Command == onlyDown:
		return slices.DeleteFunc(supervisor.Reports(), func(r worker.Report) bool { return !isDown(r.State) })
	}
	return supervisor.Reports()
}

// Statuses returns the statuses of the shovels and federation links in vhosts, across all nodes. An empty kind selects both.
func (s *API) Statuses(ctx context.Context, kind worker.Kind, vhosts []string) []worker.Status {
	return s.statuses(selecting(kind, vhosts), s.reports(ctx, nodequery.Request{}))
}

func (s *API) statuses(match func(worker.Key) bool, collect func() []worker.Report) []worker.Status {
	if supervisor := s.supervisor(); supervisor != nil {
		return supervisor.Statuses(match, collect)
	}
	return nil
}

func selecting(kind worker.Kind, vhosts []string) func(worker.Key) bool {
	visible := xmaps.SetOf(vhosts)
	return func(key worker.Key) bool { return visible[key.VHost] && (kind == "" || key.Kind == kind) }
}

// reports returns a function that asks all nodes for the reports that req selects.
func (s *API) reports(ctx context.Context, req nodequery.Request) func() []worker.Report {
	req.Kind = nodequery.Workers
	return func() []worker.Report { return nodequery.Collect[worker.Report](ctx, s.Peers, req) }
}

// noReports serves callers that need only the definitions of workers. A worker without a report counts as starting.
func noReports() []worker.Report { return nil }

// keys lists the workers of a kind in vhosts.
func (s *API) keys(kind worker.Kind, vhosts []string) []worker.Key {
	return xslices.Map(s.statuses(selecting(kind, vhosts), noReports), func(x worker.Status) worker.Key { return x.Key })
}

func nameOf(key worker.Key) []string { return []string{key.Name} }

// describing returns the Describe function of a list of workers.
func describing[T any](s *API, show func(*worker.Status) T) func(context.Context, []worker.Key) ([]*T, error) {
	return func(ctx context.Context, keys []worker.Key) ([]*T, error) {
		var req nodequery.Request
		rows := make(map[worker.Key]int, len(keys))
		for i, key := range keys {
			rows[key], req.Owners = i, append(req.Owners, encodeKey(key))
		}
		inBatch := func(key worker.Key) bool {
			_, listed := rows[key]
			return listed
		}
		items := make([]*T, len(keys))
		for _, status := range s.statuses(inBatch, s.reports(ctx, req)) {
			items[rows[status.Key]] = new(show(&status))
		}
		return items, nil
	}
}
