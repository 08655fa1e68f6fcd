package streams

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/typed"
	"github.com/warrenmq/warren/internal/dryrun"
)

var errNoOffset = api.NotFound("There is no stored offset for this reference")

// Offsets serves the stored offsets of named consumers, and the publishing IDs of named publishers.
type Offsets struct {
	Defs     api.Catalog
	Audit    *auditlog.Log
	Peers    nodequery.Client
	Tracking core.StreamTracking
}

// Routes returns the route table. It must be registered after the other routes under /api/stream, which win if a path matches both. The
// second path for tracking also works for a virtual host with a name such as "publishers".
func (s *Offsets) Routes() []api.Route {
	const offsets = "/api/warren/streams/{vhost}/{queue}/offsets"
	return []api.Route{
		{
			Match: "GET /api/stream/{vhost}/{queue}/tracking /api/warren/streams/{vhost}/{queue}/tracking", Tag: api.Management, VHost: api.VHostAccess,
			Handler: s.tracking, Query: "type", Response: tracking{},
		},
		{Match: "GET " + offsets, Tag: api.Management, VHost: api.VHostAccess, Handler: s.list, Query: api.Listing, Response: []NamedConsumer{}},
		{Match: "PUT " + offsets + "/{name}", Tag: api.Management, VHost: api.VHostAccess, DryRun: api.Sandboxed, Handler: s.set, Body: "offset:integer!", Selects: true},
		{Match: "DELETE " + offsets + "/{name}", Tag: api.Management, VHost: api.VHostAccess, DryRun: api.Sandboxed, Handler: s.delete},
	}
}

// tracking omits the map that the request does not ask for.
type tracking struct {
	Offsets *map[string]int64  `json:"offsets,omitempty"`
	Writers *map[string]uint64 `json:"writers,omitempty"`
}

func (s *Offsets) tracking(w http.ResponseWriter, r *http.Request, p api.Params) error {
	q, err := findStream(s.Defs, p)
	if err != nil {
		return api.ErrMissing // as in RabbitMQ, also for another kind of queue
	}
	stored, err := s.Tracking.Tracking(r.Context(), q.ID)
	if err != nil {
		return leaderError(err)
	}
	offsets, writers := make(map[string]int64), make(map[string]uint64)
	for _, o := range stored.Offsets {
		offsets[o.Name] = int64(o.Value)
	}
	for _, o := range stored.Publishers {
		writers[o.Name] = o.Value
	}
	switch r.URL.Query().Get("type") {
	case "offset":
		return api.Reply(w, tracking{Offsets: &offsets})
	case "writer":
		return api.Reply(w, tracking{Writers: &writers})
	}
	return api.Reply(w, tracking{&offsets, &writers})
}

// NamedConsumer is a stored offset. Its consumer need not be connected.
type NamedConsumer struct {
	Name   string `json:"name"`
	Offset int64  `json:"offset"` // -1 if the consumer starts at offset 0 and has processed nothing
	Lag    uint64 `json:"lag"`    // the messages that the stream holds after Offset
	Missed uint64 `json:"missed"` // the messages after Offset that retention has removed
}

// countedLag is a NamedConsumer from the stream's leader. Release 0.3.0 does not send Missed.
type countedLag struct {
	NamedConsumer
	Missed *uint64 `json:"missed"`
}

// NamedConsumers returns the response to nodequery.StreamLags.
func NamedConsumers(lags []leader.ConsumerLag, stream queue.ID) (list []NamedConsumer) {
	for _, l := range lags {
		if l.Queue == stream {
			list = append(list, NamedConsumer{l.Name, int64(l.Offset), l.Lag, l.Missed})
		}
	}
	return list
}

func (s *Offsets) list(w http.ResponseWriter, r *http.Request, p api.Params) error {
	q, err := findStream(s.Defs, p)
	if err != nil {
		return err
	}
	stored, err := s.Tracking.Tracking(r.Context(), q.ID)
	if err != nil {
		return leaderError(err)
	}
	counted := s.countLags(r.Context(), q.ID, len(stored.Offsets))
	list, b := make([]NamedConsumer, len(stored.Offsets)), stored.Bounds
	for i, o := range stored.Offsets {
		next := leader.ResumeSeq(o.Value)
		list[i] = NamedConsumer{o.Name, int64(o.Value), lagFrom(b, next), queue.Distance(next, b.First)}
		if c, ok := counted[o.Name]; ok && c.Offset == list[i].Offset {
			list[i].Lag = min(list[i].Lag, c.Lag)
			if c.Missed != nil {
				list[i].Missed = min(list[i].Missed, *c.Missed)
			}
		}
	}
	return api.ReplyListBy(w, r, func(c *NamedConsumer) []string { return []string{c.Name} }, list)
}

// countLags returns the leader's counts by name. They are below the difference of offsets if a loss has left a gap in the stream.
func (s *Offsets) countLags(ctx context.Context, q queue.ID, names int) map[string]countedLag {
	if names == 0 {
		return nil
	}
	counted := make(map[string]countedLag, names)
	for _, c := range nodequery.Collect[countedLag](ctx, s.Peers, nodequery.Request{Kind: nodequery.StreamLags, Queues: []queue.ID{q}}) {
		counted[c.Name] = c
	}
	return counted
}

// changeable returns the stream in the path if the caller may change its offsets. A consumer needs the same permission to store one.
func (s *Offsets) changeable(r *http.Request, p api.Params) (topology.Queue, error) {
	if err := api.CheckAccess(r, auth.Read, auth.Resource{VHost: p["vhost"], Name: p["queue"]}); err != nil {
		return topology.Queue{}, err
	}
	if len(p["name"]) > queue.MaxStreamName {
		return topology.Queue{}, api.BadRequest("The reference is too long")
	}
	return findStream(s.Defs, p)
}

// set changes an existing offset only, so that a misspelled name is not mistaken for a success.
func (s *Offsets) set(w http.ResponseWriter, r *http.Request, p api.Params) error {
	q, err := s.changeable(r, p)
	if err != nil {
		return err
	}
	body, err := api.Body(r, "offset")
	if err != nil {
		return err
	}
	offset, err := typed.IntegerIn(body["offset"], -1, math.MaxInt64)
	if err != nil {
		return api.BadRequest("offset " + err.Error())
	}
	previous, exists, err := s.Tracking.Offset(r.Context(), q.ID, p["name"])
	if err != nil {
		return leaderError(err)
	}
	if !exists {
		return errNoOffset
	}
	bounds, err := s.Tracking.Bounds(r.Context(), q.ID)
	if err != nil {
		return leaderError(err)
	}
	if last := int64(bounds.Next) - 2; offset > max(last, 0) { // 0 is always accepted, because RabbitMQ's reset_offset stores it
		return api.BadRequest(fmt.Sprintf("offset %d is after the stream's last offset, %d, so the consumer would skip future messages", offset, last))
	}
	if dryrun.Active(r.Context()) {
		return api.Done(w, false)
	}
	stored := make(chan error, 1)
	s.Tracking.StoreOffset(q.ID, p["name"], uint64(offset), func(err error) { stored <- err })
	select {
	case err = <-stored:
	case <-r.Context().Done():
		err = errors.Join(leader.ErrUnavailable, r.Context().Err())
	}
	return s.Audit.Finish(w, r, leaderError(err), false, "stream.offset.set",
		"vhost", q.VHost, "queue", q.Name, "name", p["name"], "offset", offset, "previous_offset", int64(previous))
}

func (s *Offsets) delete(w http.ResponseWriter, r *http.Request, p api.Params) error {
	q, err := s.changeable(r, p)
	if err != nil {
		return err
	}
	_, exists, err := s.Tracking.Offset(r.Context(), q.ID, p["name"])
	if err != nil {
		return leaderError(err)
	}
	if !exists {
		return errNoOffset
	}
	if dryrun.Active(r.Context()) {
		return api.Done(w, false)
	}
	_, err = s.Tracking.DeleteOffset(r.Context(), q.ID, p["name"]) // a retry finds no offset if the first attempt has deleted it
	return s.Audit.Finish(w, r, leaderError(err), false, "stream.offset.deleted", "vhost", q.VHost, "queue", q.Name, "name", p["name"])
}
