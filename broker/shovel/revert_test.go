package shovel

import (
	"cmp"
	"context"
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

// revertingSource is a fake stream that keeps its identity when it goes back in time. Like Warren, it reports where a consumer starts
// and when it has stored a message, unless it is silent like RabbitMQ.
type revertingSource struct {
	silent   bool
	old      bool          // like release 0.5.0, it reports no append times
	hidden   string        // the letters that the shovel's filter leaves out
	skew     time.Duration // how far the clock of the stream's writer is ahead
	id       string        // the message ID of all messages
	identity string        // "c.1" by default
	letters  string
	appended []time.Time
	at       position // the shovel's checkpoint
	reports  int
}

// write keeps the first messages, and appends others.
func (s *revertingSource) write(keep int, letters string) {
	s.letters = s.letters[:keep] + letters
	s.appended = append(s.appended[:keep], slices.Repeat([]time.Time{time.Now().Add(s.skew)}, len(letters))...)
}

func (s *revertingSource) subscribe(_ context.Context, start any, _ int, _ bool) (subscription, error) {
	_, probes := start.(probeStart)
	start = startOf(start)
	offset, isOffset := start.(int64)
	if !isOffset && start != "first" {
		offset = int64(len(s.letters))
	}
	text, _ := start.(string)
	if age, isAge := policy.Age(text); isAge {
		if i := slices.IndexFunc(s.appended, func(at time.Time) bool { return time.Since(at) <= age }); i >= 0 {
			offset = int64(i)
		}
	}
	stream := &letterStream{letters: s.letters, next: offset, id: s.id}
	if !probes {
		stream.hidden = s.hidden
	}
	if !s.silent && !s.old {
		stream.times = s.appended
	}
	if s.silent {
		return subscription{Source: stream, isStream: true}, nil
	}
	return newSubscription(stream, origin.Origin{Stream: cmp.Or(s.identity, "c.1"), Offset: offset}.String(), true), nil
}

// forward returns the messages of one attempt, and of the next one if the first has rewound.
func (s *revertingSource) forward(t *testing.T) string {
	c := newCursor(definitionWith(t, "src-queue", "log"), s.at, time.Now, slog.New(slog.DiscardHandler), func(int64) { s.reports++ })
	c.subscribe, c.filtered = s.subscribe, s.hidden != ""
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
		"intact":                               {"cde", time.Hour, 5, "fg", "fg"},
		"intact and idle":                      {"cde", time.Hour, 5, "", ""},
		"intact, nothing forwarded":            {"", time.Hour, 2, "cd", "cd"},
		"longer":                               {"cde", time.Hour, 3, "wxyz", "abcwxyz"},
		"longer at once":                       {"cde", 0, 3, "wxyz", "abcwxyz"},
		"shorter":                              {"cde", 0, 3, "w", "abcw"},
		"identical messages":                   {"ccc", time.Millisecond, 3, "ccc", "abcccc"},
		"identical messages, the clock behind": {"ccc", -time.Hour, 3, "ccc", "abcccc"},
		"nothing forwarded":                    {"", time.Millisecond, 1, "byz", "abyz"},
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
			s.skew = min(c.outage, 0)
			s.write(c.keep, c.added)
			if got := s.forward(t); got != c.want || (s.reports == 0) != strings.HasPrefix(name, "intact") {
				t.Errorf("%s: forwarded %q with %d reports, want %q", name, got, s.reports, c.want)
			}
		})
	}
}

func TestANewClusterIDRepeatsOnlyAStreamThatDiffers(t *testing.T) {
	for name, c := range map[string]struct {
		identity    string
		old         bool
		keep        int
		added, want string
		reports     int
	}{
		"intact":               {"d.1", false, 3, "de", "de", 0},
		"intact and idle":      {"d.1", false, 3, "", "", 0},
		"shorter":              {"d.1", false, 2, "", "ab", 1},
		"other messages":       {"d.1", false, 2, "xy", "abxy", 1},
		"identical messages":   {"d.1", false, 0, "abcd", "abcd", 1},
		"another queue":        {"d.11", false, 3, "d", "abcd", 0},
		"without append times": {"d.1", true, 3, "d", "abcd", 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := revertingSource{old: c.old, at: position{Source: "s", State: atOffset}}
			s.write(0, "abc")
			s.forward(t)
			time.Sleep(time.Second)
			s.identity = c.identity
			s.write(c.keep, c.added)
			if got := s.forward(t); got != c.want || s.reports != c.reports || s.at.Stream != c.identity {
				t.Errorf("%s: forwarded %q with %d reports, and is at %+v; want %q", name, got, s.reports, s.at, c.want)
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
		"identical messages":               {3 * time.Second, 1, "ccc", "", "cccc"},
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

func TestAFilterHidesNoRevertAndCausesNoRepeat(t *testing.T) {
	for _, silent := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := revertingSource{silent: silent, hidden: "x", at: position{Source: "s", State: atOffset}}
			for _, step := range []struct {
				keep        int
				added, want string
			}{{0, "xab", "ab"}, {3, "xc", "c"}, {2, "dxx", "ad"}} {
				s.write(step.keep, step.added)
				if got := s.forward(t); got != step.want {
					t.Errorf("silent %v: forwarded %q of %q, want %q", silent, got, s.letters, step.want)
				}
			}
		})
	}
}

func TestTheCountOfAShovelStartsOverWithItsStream(t *testing.T) {
	d := definitionWith(t, "src-delete-after", int64(9))
	a := &attempt{Definition: d, handle: worker.NewTestHandle([]byte("2")), provider: new(Provider)}
	p, err := loadProgress(t.Context(), a)
	if err != nil || p.remaining != 2 {
		t.Fatalf("got %+v, %v", p, err)
	}
	p.cursor.wentBack = func(int64) {}
	if err := p.cursor.rewind(0); !errors.Is(err, errStreamReplaced) || p.save(t.Context(), 0) != nil {
		t.Fatal(err)
	}
	if p, err = loadProgress(t.Context(), a); err != nil || p.remaining != 9 {
		t.Errorf("got %+v, %v; want the whole count", p, err)
	}
}

func TestClockSkewRepeatsAtMostTheLastMessagesOfASourceWithoutAppendTimes(t *testing.T) {
	for name, c := range map[string]struct {
		source revertingSource
		skew   time.Duration
		want   string
	}{
		"Warren":                      {revertingSource{}, time.Hour, "d"},
		"RabbitMQ, within the margin": {revertingSource{silent: true}, time.Second, "d"},
		"RabbitMQ":                    {revertingSource{silent: true}, time.Minute, "cd"},
		"release 0.5.0":               {revertingSource{old: true}, time.Minute, "cd"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := c.source
			s.at, s.skew = position{Source: "s", State: atOffset}, c.skew
			s.write(0, "ab")
			time.Sleep(10 * time.Minute)
			s.write(2, "c")
			s.forward(t)
			time.Sleep(2 * time.Hour)
			s.write(3, "d")
			if got := s.forward(t); got != c.want || (s.reports == 0) != (c.want == "d") {
				t.Errorf("%s: forwarded %q with %d reports, want %q", name, got, s.reports, c.want)
			}
		})
	}
}

// The skew is either that of the stream's writer, or that of the cluster that has saved the checkpoint, as after a switchover.
func TestClockSkewRepeatsNothingOfAStreamWhoseMessagesDiffer(t *testing.T) {
	for _, c := range []struct {
		letters       string
		writer, saver time.Duration
		want          string
	}{{"abc", 20 * time.Second, 0, "d"}, {"abc", 0, -20 * time.Second, "d"}, {"cbc", 20 * time.Second, 0, "cbcd"}} {
		for _, s := range []revertingSource{{silent: true}, {old: true}} {
			synctest.Test(t, func(t *testing.T) {
				s.at, s.skew = position{Source: "s", State: atOffset}, c.writer
				s.write(0, c.letters)
				s.forward(t)
				s.at.Seen += c.saver.Milliseconds()
				time.Sleep(time.Hour)
				s.write(3, "d")
				if got := s.forward(t); got != c.want || (s.reports == 0) != (c.want == "d") {
					t.Errorf("%+v: forwarded %q with %d reports", c, got, s.reports)
				}
			})
		}
	}
}

func TestAReconnectDoesNotHideThatMessagesRecur(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := revertingSource{silent: true, at: position{Source: "s", State: atOffset}}
		s.write(0, "aba")
		s.forward(t)
		s.write(3, "b")
		s.forward(t)
		time.Sleep(5 * time.Second)
		s.write(2, "cb")
		if got := s.forward(t); !strings.HasSuffix(got, "cb") || s.reports == 0 {
			t.Errorf("forwarded %q with %d reports, want the new messages", got, s.reports)
		}
	})
}

func TestAShovelLearnsTheAppendTimeFromAnUpgradedSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := revertingSource{old: true, at: position{Source: "s", State: atOffset}}
		s.write(0, "cc")
		s.forward(t)
		s.old = false
		if got := s.forward(t); got != "" || s.at.Appended != s.appended[1].UnixMilli() {
			t.Errorf("forwarded %q, and is at %+v", got, s.at)
		}
	})
}
