package removal

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
)

const (
	searchWait = time.Second
	searchPoll = 5 * time.Millisecond
)

// Search returns the newest entries that match q, up to limit, and the gaps of q's virtual host. If visible is not nil, the result covers
// only the causes for which it returns true. Its argument has only Queue, UnroutedBy and Action set. Search fails only if ctx ends.
//
// Search first waits up to a second for earlier removals to be identified. It reads the entries without the lock, so it does not delay recording.
func (r *Record) Search(ctx context.Context, q Query, limit int, visible func(Cause) bool) (Result, error) {
	if visible == nil {
		visible = func(Cause) bool { return true }
	}
	pending, err := r.awaitBacklog(ctx, q.VHost, visible)
	if err != nil {
		return Result{}, err
	}
	result, chunks := r.snapshot(q.VHost)
	result.Pending = pending
	result.Gaps = slices.DeleteFunc(result.Gaps, func(g Gap) bool { return !visible(g.place()) })
	slices.SortStableFunc(result.Gaps, func(a, b Gap) int { return a.First.Compare(b.First) })

	matcher, found := q.storedMatcher(), matches{limit: max(limit, 0)}
	var e storedEntry
	for _, c := range chunks {
		if err := ctx.Err(); err != nil {
			return Result{}, err
		}
		for rest := c.entries; len(rest) > 0; {
			rest = e.read(rest)
			match, unknown := matcher.matchEntry(&e)
			if !match && !unknown {
				continue
			}
			switch {
			case !visible(Cause{Queue: string(e.fields[fieldQueue]), UnroutedBy: string(e.fields[fieldUnroutedBy]), Action: Action(e.fields[fieldAction])}):
			case match:
				found.add(&e)
			default:
				result.Truncated++
			}
		}
	}
	found.trim()
	result.Entries = xslices.Map(found.entries, func(e storedEntry) Entry { return e.decode(q.VHost) })
	result.More = found.more
	return result, nil
}

// place returns the part of a cause that decides who may see it.
func (c *Cause) place() Cause {
	return Cause{Queue: c.Queue, UnroutedBy: c.UnroutedBy, Action: c.Action}
}

// awaitBacklog waits for the jobs that are now in the backlog, and returns the number of their visible messages that still wait afterward.
func (r *Record) awaitBacklog(ctx context.Context, vhost string, visible func(Cause) bool) (pending uint64, err error) {
	r.mu.Lock()
	jobs := slices.Clone(r.backlog.jobs)
	r.mu.Unlock()
	jobs = slices.DeleteFunc(jobs, func(j *job) bool { return j.vhost != vhost || !visible(j.cause.place()) })
	for waited := time.Duration(0); len(jobs) > 0 && jobs[len(jobs)-1].left.Load() > 0 && waited < searchWait; waited += searchPoll {
		wait.Sleep(ctx, searchPoll)
		if err := ctx.Err(); err != nil {
			return 0, err
		}
	}
	for _, j := range jobs {
		pending += j.left.Load()
	}
	return pending, nil
}

// snapshot returns a result without entries, and the chunks of a virtual host.
func (r *Record) snapshot(vhost string) (result Result, chunks []chunk) {
	r.mu.Lock()
	defer r.mu.Unlock()
	result = Result{Started: r.started, Since: r.since}
	v := r.vhosts[vhost]
	if v == nil {
		return result, nil
	}
	result.Since = v.since
	for i := range v.shards {
		chunks = append(chunks, v.shards[i].chunks...)
		result.Gaps = append(result.Gaps, v.shards[i].gaps...)
	}
	return result, chunks
}

// storedMatcher returns a Matcher whose values are shortened like those of an entry.
func (q Query) storedMatcher() *Matcher {
	shorten := func(text string, limit int) string {
		field, _ := cutField(appendShortened(nil, []byte(text), limit))
		return string(field)
	}
	q.MessageID, q.CorrelationID = shorten(q.MessageID, maxIDBytes), shorten(q.CorrelationID, maxIDBytes)
	q.HeaderValue = shorten(q.HeaderValue, maxValueBytes)
	return q.Matcher()
}

// matchEntry reports whether the query selects e. The result is unknown if it depends on a header that may have been left out.
func (x *Matcher) matchEntry(e *storedEntry) (match, unknown bool) {
	switch {
	case len(x.messageID) > 0 && !bytes.Equal(canonical(e.fields[fieldMessageID]), x.messageID):
		return false, false
	case len(x.correlationID) > 0 && !bytes.Equal(canonical(e.fields[fieldCorrelationID]), x.correlationID):
		return false, false
	case len(x.headerName) == 0:
		return true, false
	}
	unknown = e.truncated
	for name, text := range e.headers {
		if !bytes.Equal(name, x.headerName) {
			continue
		}
		if bytes.Equal(canonical(text), x.headerValue) {
			return true, false
		}
		unknown = false
	}
	return false, unknown
}

// matches collects the newest entries of a search.
type matches struct {
	limit   int
	entries []storedEntry
	more    bool
}

func (m *matches) add(e *storedEntry) {
	m.entries = append(m.entries, *e)
	if len(m.entries)/2 > m.limit {
		m.trim()
	}
}

// trim sorts the entries by time and keeps the newest ones. A dropped dead letter has two entries, and trim keeps the one with the outcome.
func (m *matches) trim() {
	dropped := make(map[uint64]bool)
	for i := range m.entries {
		if e := &m.entries[i]; e.key != 0 && len(e.fields[fieldOutcome]) > 0 {
			dropped[e.key] = true
		}
	}
	m.entries = slices.DeleteFunc(m.entries, func(e storedEntry) bool { return dropped[e.key] && len(e.fields[fieldOutcome]) == 0 })
	slices.SortStableFunc(m.entries, func(a, b storedEntry) int { return cmp.Compare(a.at, b.at) })
	if extra := len(m.entries) - m.limit; extra > 0 {
		m.entries, m.more = slices.Delete(m.entries, 0, extra), true
	}
}

// Query selects messages. A message must match every field that is not empty. HeaderValue counts whenever HeaderName is set, so an empty
// HeaderValue selects an empty header.
//
// Values are compared as text (see Identity), so 17, 17.0 and "17" match alike. A UUID matches with or without "urn:uuid:". The headers of
// an AMQP 1.0 message are its application properties and message annotations.
type Query struct {
	VHost         string `json:"vhost"` // required by Record.Search, and ignored by a Matcher
	MessageID     string `json:"message_id,omitempty"`
	CorrelationID string `json:"correlation_id,omitempty"`
	HeaderName    string `json:"header_name,omitempty"`
	HeaderValue   string `json:"header_value,omitempty"`
}

// Matcher is a compiled Query. It is safe for concurrent use.
type Matcher struct {
	messageID, correlationID, headerName, headerValue []byte // the values are in canonical form
}

// Matcher compiles the query.
func (q Query) Matcher() *Matcher {
	return &Matcher{canonical([]byte(q.MessageID)), canonical([]byte(q.CorrelationID)), []byte(q.HeaderName), canonical([]byte(q.HeaderValue))}
}

// Match reports whether the query selects m, a message of any protocol. It allocates only for a binary value of more than 64 bytes.
func (x *Matcher) Match(m *queue.Message) bool {
	if len(x.messageID) > 0 || len(x.correlationID) > 0 {
		messageID, correlationID := idsOf(m)
		if len(x.messageID) > 0 && !messageID.equals(x.messageID) {
			return false
		}
		if len(x.correlationID) > 0 && !correlationID.equals(x.correlationID) {
			return false
		}
	}
	if len(x.headerName) == 0 {
		return true
	}
	found := false
	eachHeader(m, func(name []byte, v value) bool {
		found = bytes.Equal(name, x.headerName) && v.equals(x.headerValue)
		return !found
	})
	return found
}

// canonical returns the part of a value's text that comparisons use. It omits the prefix of a UUID, and a number's fraction of zeros.
func canonical(text []byte) []byte {
	if len(text) == len(uuidPrefix)+uuidLength {
		text = bytes.TrimPrefix(text, []byte(uuidPrefix))
	}
	if len(text) == 0 || text[len(text)-1] != '0' {
		return text
	}
	whole, hasPoint := bytes.CutSuffix(bytes.TrimRight(text, "0"), []byte("."))
	digits := bytes.TrimPrefix(whole, []byte("-"))
	if hasPoint && len(digits) > 0 && len(bytes.TrimLeft(digits, "0123456789")) == 0 {
		return whole
	}
	return text
}
