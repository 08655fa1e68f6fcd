// Package sse streams changes in the responses of other routes as server-sent events.
package sse

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/internal/wait"
)

// API serves event streams.
type API struct {
	Timeout time.Duration
	Logger  *slog.Logger
	Gate    *api.Gate
	Limit   int // the maximum number of streams, if it is below MaxStreams; 0 means MaxStreams

	streams atomic.Int32 // open event streams
}

// Routes returns the route table.
func (s *API) Routes() []api.Route {
	return []api.Route{
		{Match: "GET " + Path, Tag: api.Management, Handler: s.events, Query: "watch interval", Response: "", Media: "text/event-stream"},
	}
}

// An event stream polls paths of this API with the client's permissions and sends the changes as server-sent events:
//
//	GET /api/warren/events?watch=/api/overview&watch=%2Fapi%2Fqueues%3Fpage%3D1%26name%3Dorders&interval=2
//
// Each event has the type "update". Its data is a JSON object with the path (watch), the response's status, and its
// body, which is null if empty. Every path is sent once, and again whenever its response changes. If a response has a
// next link, as a node's log does, the stream follows it. After 15 seconds without events, it sends a comment. A stream
// counts as one login, and ends when its credentials are no longer valid.

const (
	Path              = "/api/warren/events"
	maxWatched        = 16      // paths per stream
	MaxStreams        = 100     // streams per node
	maxUpdateBytes    = 1 << 20 // larger responses must be paged
	keepaliveInterval = 15 * time.Second
	writeTimeout      = 10 * time.Second // disconnects a client that stops reading
)

// watched is an API path that an event stream polls.
type watched struct {
	path     string
	next     string // the last response's rel="next" link, if any
	lastSent []byte
}

// update is the data of an event.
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
	limit := min(cmp.Or(s.Limit, MaxStreams), MaxStreams)
	if int(s.streams.Add(1)) > limit {
		s.streams.Add(-1)
		return api.Unavailable(fmt.Errorf("this node has reached its limit of %d event streams; close one or use another node", limit))
	}
	defer s.streams.Add(-1)
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-cache")
	if r.Method == http.MethodHead {
		return nil
	}
	out := eventWriter{w: w, control: http.NewResponseController(w)}
	watches := make([]watched, len(paths))
	for i, path := range paths {
		watches[i].path = path
	}
	tick := time.Tick(interval)
	for {
		c := s.watcher(r)
		if c == nil {
			return nil
		}
		for i := range watches {
			if news := s.poll(r, c, &watches[i]); news != nil && !out.write("event: update\ndata: "+string(news)+"\n\n") {
				return nil
			}
		}
		if time.Since(out.at) > keepaliveInterval && !out.write(": nothing changed\n\n") {
			return nil
		}
		if !wait.On(r.Context(), tick) {
			return nil
		}
	}
}

// parseQuery parses the query parameters of an event stream. If they are invalid, it returns the reason.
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

// watcher reauthenticates an event stream's client to get the current user tags. It returns nil if authentication fails.
func (s *API) watcher(r *http.Request) *api.Caller {
	c := *api.CallerOf(r.Context())
	if !c.Operator {
		ctx, cancel := context.WithTimeout(r.Context(), s.Timeout)
		defer cancel()
		now, err := s.Gate.Identify(r.WithContext(ctx))
		if err != nil || !now.CanManage() { // just end the stream; the client learns why from the login error when it reconnects
			return nil
		}
		c = *now
	}
	c.Watching = true
	return &c
}

// poll requests a watched API path on behalf of the client. It returns the data for an update event, or nil if the response is the same as
// last time.
func (s *API) poll(r *http.Request, c *api.Caller, at *watched) []byte {
	ctx, cancel := context.WithTimeout(api.WithCaller(r.Context(), c), s.Timeout)
	defer cancel()
	request := r.Clone(ctx)
	request.Method, request.RequestURI, request.Body = http.MethodGet, cmp.Or(at.next, at.path), http.NoBody
	request.URL, _ = url.ParseRequestURI(request.RequestURI) // validated by parseQuery
	response := bufferedResponse{header: make(http.Header), status: http.StatusOK}
	s.serve(&response, request)
	next := ""
	if link, more := strings.CutSuffix(response.header.Get("Link"), api.NextLinkSuffix); more {
		next = request.URL.EscapedPath() + strings.TrimPrefix(link, "<")
	}
	if next != "" && next == at.next {
		return nil
	}
	at.next = next
	u := update{Watch: at.path, Status: response.status, Body: response.body.Bytes()}
	switch {
	case response.body.Len() > maxUpdateBytes:
		u.Status = http.StatusRequestEntityTooLarge
		u.Body = []byte(fmt.Sprintf(`{"error":"too_large","reason":"the response exceeds %d bytes; reduce it with the page or columns parameter"}`, maxUpdateBytes))
	case !json.Valid(u.Body):
		u.Body = []byte("null")
	}
	data, err := json.Marshal(u)
	if err != nil { // unreachable: the body is valid JSON
		s.Logger.Error("cannot encode event stream update", "watch", at.path, "error", err)
	}
	if bytes.Equal(data, at.lastSent) {
		return nil
	}
	at.lastSent = data
	return data
}

// serve turns an aborted list into an error response, so that the event stream continues.
func (s *API) serve(response *bufferedResponse, r *http.Request) {
	defer func() {
		switch cause := recover(); cause {
		case nil:
		case http.ErrAbortHandler:
			response.body.Reset()
			api.WriteError(response, api.Unavailable(errors.New("the list could not be completed")))
		default:
			panic(cause)
		}
	}()
	s.Gate.ServeHTTP(response, r)
}

// bufferedResponse records a response without sending it.
type bufferedResponse struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (k *bufferedResponse) Header() http.Header    { return k.header }
func (k *bufferedResponse) WriteHeader(status int) { k.status = status }

// Write fails once the response is too large for an event, which ends a streamed list.
func (k *bufferedResponse) Write(b []byte) (int, error) {
	if k.body.Len() > maxUpdateBytes {
		return 0, http.ErrContentLength
	}
	return k.body.Write(b[:min(len(b), maxUpdateBytes+1)])
}

// eventWriter sends events one by one.
type eventWriter struct {
	w       http.ResponseWriter
	control *http.ResponseController
	at      time.Time // time of the last write
}

// write sends an event. It returns false if the client has disconnected or stopped reading.
func (e *eventWriter) write(event string) bool {
	e.at = time.Now()
	_ = e.control.SetWriteDeadline(e.at.Add(writeTimeout)) // fails only for test recorders, which have no deadlines
	if _, err := e.w.Write([]byte(event)); err != nil {
		return false
	}
	return e.control.Flush() == nil
}
