package shovel

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/origin"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/worker"
)

// revertingSource is a fake stream that keeps its identity when it goes back in time. Like Warren, it reports where a consumer starts,
// unless it is silent like RabbitMQ.
type revertingSource struct {
	silent   bool
	id       string // the message ID of all messages
	letters  string
	appended []time.Time
	at       position // the shovel's checkpoint
	reports  int
}

// write keeps the first messages, and appends others.
func (s *revertingSource) write(keep int, letters string) {
	s.letters = s.letters[:keep] + letters
	s.appended = append(s.appended[:keep], slices.Repeat([]time.Time{time.Now()}, len(letters))...)
}

func (s *revertingSource) subscribe(_ context.Context, start any, _ int, _ bool) (subscription, error) {
	start = startOf(start)
	offset, isOffset := start.(int64)
	if !isOffset {
		offset = int64(len(s.letters))
	}
	text, _ := start.(string)
	if age, isAge := policy.Age(text); isAge {
		if i := slices.IndexFunc(s.appended, func(at time.Time) bool { return time.Since(at) <= age }); i >= 0 {
			offset = int64(i)
		}
	}
	stream := &letterStream{letters: s.letters, next: offset, id: s.id}
	if s.silent {
		return subscription{Source: stream, isStream: true}, nil
	}
	return newSubscription(stream, origin.Origin{Stream: "c.1", Offset: offset}.String(), true), nil
}

// forward returns the messages of one attempt, and of the next one if the first has rewound.
func (s *revertingSource) forward(t *testing.T) string {
	c := newCursor(definitionWith(t, "src-queue", "log"), s.at, time.Now, slog.New(slog.DiscardHandler), func(int64) { s.reports++ })
	c.subscribe = s.subscribe
	var got strings.Builder
	source, err := c.open(t.Context(), 10, true)
	if err == nil {
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		messages, failure := source.Receive(ctx)
		for _, m := range messages {
			got.Write(m.Body)
		}
		err = failure
	}
	if s.at = c.safe().position; errors.Is(err, errStreamReplaced) {
		return s.forward(t)
	} else if err != nil && !errors.Is(err, context.DeadlineExceeded) {
		t.Fatal(err)
	}
	return got.String()
}

func TestShovelSkipsNothingOfASourceThatHasGoneBack(t *testing.T) {
	for name, c := range map[string]struct {
		forwarded   string // follows "ab", which the shovel leaves out
		outage      time.Duration
		keep        int
		added, want string
	}{
		"intact":                    {"cde", time.Hour, 5, "fg", "fg"},
		"intact and idle":           {"cde", time.Hour, 5, "", ""},
		"intact, nothing forwarded": {"", time.Hour, 2, "cd", "cd"},
		"longer":                    {"cde", time.Hour, 3, "wxyz", "abcwxyz"},
		"longer at once":            {"cde", 0, 3, "wxyz", "abcwxyz"},
		"shorter":                   {"cde", 0, 3, "w", "abcw"},
		"identical messages":        {"ccc", 3 * time.Second, 3, "ccc", "abcccc"},
		"nothing forwarded":         {"", 3 * time.Second, 1, "xyz", "axyz"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var s revertingSource
			s.write(0, "ab")
			s.forward(t)
			s.write(2, c.forwarded)
			if got := s.forward(t); got != c.forwarded {
				t.Fatalf("%s: forwarded %q before the outage", name, got)
			}
			time.Sleep(c.outage)
			s.write(c.keep, c.added)
			if got := s.forward(t); got != c.want || (s.reports == 0) != strings.HasPrefix(name, "intact") {
				t.Errorf("%s: forwarded %q with %d reports, want %q", name, got, s.reports, c.want)
			}
		})
	}
}

func TestShovelSkipsNothingOfARabbitMQStreamThatHasGoneBack(t *testing.T) {
	for name, c := range map[string]struct {
		outage          time.Duration
		keep            int
		added, id, want string
	}{
		"intact":                           {time.Hour, 3, "cc", "", "cc"},
		"intact and idle":                  {time.Hour, 3, "", "", ""},
		"intact, at once":                  {0, 3, "c", "", "c"},
		"identical messages":               {time.Minute, 1, "ccc", "", "cccc"},
		"identical messages, equally many": {time.Minute, 2, "c", "", "ccc"},
		"shorter, without a new message":   {time.Minute, 1, "", "", "c"},
		"other message IDs at once":        {0, 1, "ccc", "other", "cccc"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := revertingSource{silent: true, at: position{Source: "s", State: atOffset}}
			s.write(0, "ccc")
			s.forward(t)
			time.Sleep(c.outage)
			s.write(c.keep, c.added)
			s.id = c.id
			if got := s.forward(t); got != c.want || (s.reports == 0) != strings.HasPrefix(name, "intact") {
				t.Errorf("%s: forwarded %q with %d reports, want %q", name, got, s.reports, c.want)
			}
		})
	}
}

func TestAFilterCannotHideARevertOfAnUnidentifiedStream(t *testing.T) {
	d := definitionWith(t, "src-consumer-args", map[string]any{"x-stream-filter": "f"})
	at := position{Source: d.sourceFingerprint(), State: atOffset, Next: 2, Digest: 1}
	c := newCursor(d, at, time.Now, slog.New(slog.DiscardHandler), func(int64) {})
	c.subscribe = func(context.Context, any, int, bool) (subscription, error) {
		return subscription{Source: &letterStream{letters: "wxyz", next: 3}, isStream: true}, nil
	}
	source, err := c.open(t.Context(), 10, false)
	if err == nil {
		_, err = source.Receive(t.Context())
	}
	if !errors.Is(err, errStreamReplaced) || c.safe().Next != 0 {
		t.Errorf("got %v at %+v", err, c.safe())
	}
}

func TestTheCountOfAShovelStartsOverWithItsStream(t *testing.T) {
	d := definitionWith(t, "src-delete-after", int64(9))
	a := &attempt{Definition: d, handle: worker.NewTestHandle([]byte("2")), provider: new(Provider)}
	p, err := loadProgress(t.Context(), a)
	if err != nil || p.remaining != 2 {
		t.Fatalf("got %+v, %v", p, err)
	}
	if err := p.cursor.rewind(); !errors.Is(err, errStreamReplaced) || p.save(t.Context(), 0) != nil {
		t.Fatal(err)
	}
	if p, err = loadProgress(t.Context(), a); err != nil || p.remaining != 9 {
		t.Errorf("got %+v, %v; want the whole count", p, err)
	}
}

func TestClockSkewWithinRabbitMQRepeatsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := revertingSource{silent: true, at: position{Source: "s", State: atOffset}}
		s.write(0, "abc")
		s.appended[2] = time.Now().Add(20 * time.Second) // the clock of the stream's writer is ahead
		s.forward(t)
		time.Sleep(time.Hour)
		s.write(3, "d")
		if got := s.forward(t); got != "d" || s.reports > 0 {
			t.Errorf("forwarded %q with %d reports, want only the new message", got, s.reports)
		}
	})
}

func TestAStandbyWhoseClockIsAheadRepeatsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s revertingSource
		s.forward(t)
		s.write(0, "abc")
		s.forward(t)
		s.at.Seen -= 20_000 // the primary's clock is behind
		stored, err := json.Marshal(checkpoint{Position: s.at})
		if err != nil {
			t.Fatal(err)
		}
		copied := ShiftCheckpoint(stored, "primary", "standby", 1)
		if back := ShiftCheckpoint(copied, "standby", "primary", -1); string(back) != string(stored) {
			t.Errorf("%s came back as %s", stored, back)
		}
		var c checkpoint
		if err := json.Unmarshal(copied, &c); err != nil {
			t.Fatal(err)
		}
		s.at = c.Position
		time.Sleep(time.Hour)
		s.write(3, "d")
		if got := s.forward(t); got != "d" || s.reports > 0 {
			t.Errorf("forwarded %q with %d reports, want only the new message", got, s.reports)
		}
	})
}
