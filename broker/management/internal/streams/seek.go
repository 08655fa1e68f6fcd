package streams

import (
	"errors"
	"math"
	"net/http"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
)

// Seeker finds the offset for a time.
type Seeker struct {
	Defs    api.Catalog
	Readers core.StreamReaders // may be nil
	Now     func() time.Time
}

// Routes returns the route table.
func (s *Seeker) Routes() []api.Route {
	return []api.Route{{
		Match: "GET /api/warren/streams/{vhost}/{queue}/seek", Tag: api.Management, VHost: api.VHostAccess,
		Handler: s.seek, Query: "time", Response: seekJSON{},
	}}
}

type seekJSON struct {
	Offset uint64 `json:"offset"` // of the first message that was stored at or after the time, or else of the next one to be stored
}

// seek adds a consumer for a moment, so that the result is where a client would start.
func (s *Seeker) seek(w http.ResponseWriter, r *http.Request, p api.Params) error {
	q, err := findStream(s.Defs, p)
	if err != nil {
		return err
	}
	if err := api.CheckAccess(r, auth.Read, auth.Resource{VHost: q.VHost, Name: q.Name}); err != nil {
		return err
	}
	query := r.URL.Query()
	ms, invalid := api.QueryNumber(query, "time", 0, math.MaxInt64)
	if invalid != "" || !query.Has("time") {
		return api.BadRequest("time must be a whole number of milliseconds since 1970")
	}
	if s.Readers == nil {
		return api.Unavailable(errors.New("this node cannot read streams"))
	}
	const latest = math.MaxInt64 / uint64(time.Millisecond) // append times are stored in nanoseconds
	start := leader.Start{From: leader.FromTime, At: time.UnixMilli(int64(min(ms, latest)))}
	reader, err := s.Readers.OpenReader(r.Context(), q.ID, leader.Consumer{Tag: "management", Since: s.Now(), Start: start})
	if err != nil {
		return leaderError(err)
	}
	next := reader.Position()
	reader.Close()
	return api.Reply(w, seekJSON{next - 1})
}
