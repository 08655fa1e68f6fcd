package management

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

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
	eventsPath    = "/api/warren/events"
	watchedMost   = 16      // paths of one stream
	streamsMost   = 100     // on one node
	updateMost    = 1 << 20 // bytes of an answer that is told; larger ones are a matter for pages
	eventsQuiet   = 15 * time.Second
	eventsWriting = 10 * time.Second // for a client that does not read
)

// following ends the header Link of an answer that goes on elsewhere (RFC 8288).
const following = `>; rel="next"`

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

func (s *Server) events(w http.ResponseWriter, r *http.Request, _ params) {
	paths, interval, reason := eventsAsked(r.URL.Query())
	if reason != "" {
		badRequest(w, reason)
		return
	}
	if s.streams.Add(1) > streamsMost {
		s.streams.Add(-1)
		reply(w, http.StatusServiceUnavailable, problem{"service_unavailable", fmt.Sprintf("this node has reached its limit of %d event streams; close one or use another node", streamsMost)})
		return
	}
	defer s.streams.Add(-1)
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-cache")
	if r.Method == http.MethodHead {
		return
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
			return
		}
		for i := range looks {
			if news := s.poll(r, c, &looks[i]); news != nil && !out.write("event: update\ndata: "+string(news)+"\n\n") {
				return
			}
		}
		if time.Since(out.at) > eventsQuiet && !out.write(": nothing changed\n\n") {
			return
		}
		select {
		case <-r.Context().Done():
			return
		case <-tick.C:
		}
	}
}

// eventsAsked reads what a stream is to tell, or says what is wrong with it.
func eventsAsked(q url.Values) (paths []string, interval time.Duration, reason string) {
	paths = q["watch"]
	if len(paths) == 0 || len(paths) > watchedMost {
		return nil, 0, fmt.Sprintf("pass 1 to %d watch parameters, each with a path of this API", watchedMost)
	}
	for _, path := range paths {
		u, err := url.ParseRequestURI(path)
		if err != nil || !strings.HasPrefix(u.Path, "/api/") || strings.HasPrefix(u.Path, eventsPath) {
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
func (s *Server) watcher(r *http.Request) *Caller {
	c := *callerOf(r.Context())
	if !c.operator {
		ctx, cancel := context.WithTimeout(r.Context(), s.cfg.Timeout)
		defer cancel()
		now, err := s.identify(r.WithContext(ctx))
		if err != nil || !now.manages() { // it hears the reason when it comes back
			return nil
		}
		c = *now
	}
	c.watching = true
	return &c
}

// poll requests a path from this API on behalf of the client. It returns the data of an update, or nil if nothing
// changed.
func (s *Server) poll(r *http.Request, c *Caller, at *watched) []byte {
	ctx, cancel := context.WithTimeout(withCaller(r.Context(), c), s.cfg.Timeout)
	defer cancel()
	asked := r.Clone(ctx)
	asked.Method, asked.RequestURI, asked.Body = http.MethodGet, cmp.Or(at.next, at.path), http.NoBody
	asked.URL, _ = url.ParseRequestURI(asked.RequestURI) // eventsAsked has seen to it
	answer := bufferedResponse{header: make(http.Header), status: http.StatusOK}
	s.router.ServeHTTP(&answer, asked)
	next := ""
	if link, more := strings.CutSuffix(answer.header.Get("Link"), following); more {
		next = asked.URL.EscapedPath() + strings.TrimPrefix(link, "<")
	}
	if next != "" && next == at.next {
		return nil
	}
	at.next = next
	u := update{Watch: at.path, Status: answer.status, Body: answer.body.Bytes()}
	switch {
	case answer.body.Len() > updateMost:
		u.Status = http.StatusRequestEntityTooLarge
		u.Body = []byte(fmt.Sprintf(`{"error":"too_large","reason":"the response exceeds %d bytes; reduce it with the page or columns parameter"}`, updateMost))
	case !json.Valid(u.Body):
		u.Body = []byte("null")
	}
	data, err := json.Marshal(u)
	if err != nil { // its body is valid, and a path is text
		s.logger.Error("cannot encode event stream update", "watch", at.path, "error", err)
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
	_ = e.control.SetWriteDeadline(e.at.Add(eventsWriting)) // what knows no deadlines is a test's
	if _, err := e.w.Write([]byte(event)); err != nil {
		return false
	}
	return e.control.Flush() == nil
}
