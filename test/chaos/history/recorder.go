package history

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"
)

// Recorder timestamps events and writes them as JSON lines. It is safe for concurrent use.
type Recorder struct {
	began time.Time

	mu     sync.Mutex
	out    *bufio.Writer
	ledger *Ledger
	waits  []Event // the events that Progress needs
	err    error
}

// NewRecorder returns a Recorder that writes to w. Event times are relative to this call.
func NewRecorder(w io.Writer) *Recorder {
	return &Recorder{began: time.Now(), out: bufio.NewWriter(w), ledger: NewLedger()}
}

// Now is the current time on the history's clock.
func (r *Recorder) Now() time.Duration { return time.Since(r.began) }

// Record appends an event. Flush reports write errors.
func (r *Recorder) Record(e Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e.At = r.Now()
	r.ledger.Apply(e)
	if concernsProgress(e) {
		r.waits = append(r.waits, e)
	}
	if r.err == nil {
		r.err = json.NewEncoder(r.out).Encode(e)
	}
}

// Overdue returns the work that is currently overdue for the given checkpoint. It does not record the checkpoint.
func (r *Recorder) Overdue(checkpoint Event) []Violation {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ledger.Overdue(checkpoint)
}

// Progress evaluates a ProgressCheck without recording it. It reports whether the clients have finished the steps that the check requires,
// and whether a step has exceeded its limit.
func (r *Recorder) Progress(check Event) (finished, late bool) {
	r.mu.Lock()
	events := r.waits
	check.At = r.Now()
	r.mu.Unlock()
	f := observeFault(events, check)
	return len(f.unfinished()) == 0, len(f.overLimit()) > 0
}

// Delivered reports whether a message was delivered from a queue.
func (r *Recorder) Delivered(client string, seq int, queue string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ledger.delivered[copyID{messageID{client, seq}, queue}]
}

// Undelivered returns the number of deliveries that confirmed messages still need.
func (r *Recorder) Undelivered() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.ledger.owed)
}

// Flush writes the buffered events. It returns the first write error so far.
func (r *Recorder) Flush() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err == nil {
		r.err = r.out.Flush()
	}
	return r.err
}

// Read parses a history. It ignores a truncated last line, because a campaign may be killed during a write.
func Read(r io.Reader) ([]Event, error) {
	var events []Event
	for d := json.NewDecoder(r); ; {
		var e Event
		switch err := d.Decode(&e); {
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return events, nil
		case err != nil:
			return nil, fmt.Errorf("read event %d of the history: %w", len(events)+1, err)
		}
		events = append(events, e)
	}
}
