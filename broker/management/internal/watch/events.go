// Package watch streams changes in the responses of other routes as server-sent events.
package watch

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/api"
)

// API serves event streams.
type API struct {
	Timeout time.Duration
	Logger  *slog.Logger
	Gate    *api.Gate

	streams atomic.Int32 // open event streams
}

// Routes returns the route table.
func (s *API) Routes() []api.Route {
	return []api.Route{
		{Match: "GET " + Path, Tag: api.Management, Handler: s.events, Query: "watch interval", Response: "", Media: "text/event-stream"},
	}
}

// /api/warren/events is one stream for everything that a page shows: it looks at paths of this
// API for the client, with the client's rights, and tells what has changed.
//
//	GET /api/warren/events?watch=/api/overview&watch=%2Fapi%2Fqueues%3Fpage%3D1%26name%3Dorders&interval=2
//
// is answered with server-sent events (text/event-stream). Each has the type "update", and as data
// a JSON object: watch, the path as it was asked for; status, that of its answer; body, the answer's
// JSON, null when it is empty. All paths are told at first, and later those whose answer is another.
// An answer that grows, as that of a node's log, links to what will follow it: that is told next.
// A comment comes after a quarter of a minute in which nothing was. The stream ends when its client
// could not log in any more; it is one login, however long it lasts.

const (
	Path              = "/api/warren/events"
	maxWatched        = 16      // paths of one stream
	MaxStreams        = 100     // on one node
	maxUpdateBytes    = 1 << 20 // bytes of an answer that is told; larger ones are a matter for pages
	keepaliveInterval = 15 * time.Second
	writeTimeout      = 10 * time.Second // for a client that does not read
)

// watched is a path that a stream looks at.
type watched struct {
	path     string
	next     string // where the last answer goes on; "": it is whole
	lastSent []byte
}

// update is what an event says.
type update struct {
	Watch  string          `json:"watch"`
	Status int             `json:"status"`
	Body   json.RawMessage `json:"body"`
}

func (s *API) events(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	paths, interval, reason := parseQuery(r.URL.Query())
	if reason != "" {
		return api.BadRequest(reason)
	}
	if s.streams.Add(1) > MaxStreams {
		s.streams.Add(-1)
		return api.Unavailable(fmt.Errorf("this node has reached its limit of %d event streams; close one or use another node", MaxStreams))
	}
	defer s.streams.Add(-1)
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-cache")
	if r.Method == http.MethodHead {
		return nil
	}
	out := eventWriter{w: w, control: http.NewResponseController(w)}
	looks := make([]watched, len(paths))
	for i, path := range paths {
		looks[i].path = path
	}
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		c := s.watcher(r)
		if c == nil {
			return nil
		}
		for i := range looks {
			if news := s.poll(r, c, &looks[i]); news != nil && !out.write("event: update\ndata: "+string(news)+"\n\n") {
				return nil
			}
		}
		if time.Since(out.at) > keepaliveInterval && !out.write(": nothing changed\n\n") {
			return nil
		}
		select {
		case <-r.Context().Done():
			return nil
		case <-tick.C:
		}
	}
}

// parseQuery reads what a stream is to tell, or says what is wrong with it.
func parseQuery(q url.Values) (paths []string, interval time.Duration, reason string) {
	paths = q["watch"]
	if len(paths) == 0 || len(paths) > maxWatched {
		return nil, 0, fmt.Sprintf("pass 1 to %d watch parameters, each with a path of this API", maxWatched)
	}
	for _, path := range paths {
		u, err := url.ParseRequestURI(path)
		if err != nil || !strings.HasPrefix(u.Path, "/api/") || strings.HasPrefix(u.Path, Path) {
			return nil, 0, fmt.Sprintf("cannot watch %q: the path must start with /api/ and must not be the event stream itself", path)
		}
	}
	seconds := 1
	if text := q.Get("interval"); text != "" {
		var err error
		if seconds, err = strconv.Atoi(text); err != nil || seconds < 1 || seconds > 3600 {
			return nil, 0, "interval must be a number of seconds from 1 to 3600"
		}
	}
	return paths, time.Duration(seconds) * time.Second, ""
}

// watcher is who reads a stream, with the tags of now; nil when it is let in no more.
func (s *API) watcher(r *http.Request) *api.Caller {
	c := *api.CallerOf(r.Context())
	if !c.Operator {
		ctx, cancel := context.WithTimeout(r.Context(), s.Timeout)
		defer cancel()
		now, err := s.Gate.Identify(r.WithContext(ctx))
		if err != nil || !now.CanManage() { // it hears the reason when it comes back
			return nil
		}
		c = *now
	}
	c.Watching = true
	return &c
}

// poll requests a path from this API on behalf of the client. It returns the data of an update, or nil if nothing
// changed.
func (s *API) poll(r *http.Request, c *api.Caller, at *watched) []byte {
	ctx, cancel := context.WithTimeout(api.WithCaller(r.Context(), c), s.Timeout)
	defer cancel()
	asked := r.Clone(ctx)
	asked.Method, asked.RequestURI, asked.Body = http.MethodGet, cmp.Or(at.next, at.path), http.NoBody
	asked.URL, _ = url.ParseRequestURI(asked.RequestURI) // eventsAsked has seen to it
	answer := bufferedResponse{header: make(http.Header), status: http.StatusOK}
	s.Gate.ServeHTTP(&answer, asked)
	next := ""
	if link, more := strings.CutSuffix(answer.header.Get("Link"), api.NextLinkSuffix); more {
		next = asked.URL.EscapedPath() + strings.TrimPrefix(link, "<")
	}
	if next != "" && next == at.next {
		return nil
	}
	at.next = next
	u := update{Watch: at.path, Status: answer.status, Body: answer.body.Bytes()}
	switch {
	case answer.body.Len() > maxUpdateBytes:
		u.Status = http.StatusRequestEntityTooLarge
		u.Body = []byte(fmt.Sprintf(`{"error":"too_large","reason":"the response exceeds %d bytes; reduce it with the page or columns parameter"}`, maxUpdateBytes))
	case !json.Valid(u.Body):
		u.Body = []byte("null")
	}
	data, err := json.Marshal(u)
	if err != nil { // its body is valid, and a path is text
		s.Logger.Error("cannot encode event stream update", "watch", at.path, "error", err)
	}
	if bytes.Equal(data, at.lastSent) {
		return nil
	}
	at.lastSent = data
	return data
}

// bufferedResponse records a response without sending it.
type bufferedResponse struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (k *bufferedResponse) Header() http.Header         { return k.header }
func (k *bufferedResponse) WriteHeader(status int)      { k.status = status }
func (k *bufferedResponse) Write(b []byte) (int, error) { return k.body.Write(b) }

// eventWriter sends events one by one.
type eventWriter struct {
	w       http.ResponseWriter
	control *http.ResponseController
	at      time.Time // when it did last
}

// write is false when the client is gone, or does not read.
func (e *eventWriter) write(event string) bool {
	e.at = time.Now()
	_ = e.control.SetWriteDeadline(e.at.Add(writeTimeout)) // what knows no deadlines is a test's
	if _, err := e.w.Write([]byte(event)); err != nil {
		return false
	}
	return e.control.Flush() == nil
}
