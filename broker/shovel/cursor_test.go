package shovel

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/internal/origin"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/worker"
)

// letterStream is a fake stream of one-letter messages. Like RabbitMQ, it reports no origin.
type letterStream struct {
	forward.Source
	letters string
	next    int64
	id      string      // the message ID of all messages
	times   []time.Time // the append times, if the source reports them
	hidden  string      // the letters that a filter leaves out
}

func (s *letterStream) Ack([]uint64) error          { return nil }
func (s *letterStream) Close(context.Context) error { return nil }

// startOf returns the x-stream-offset of a subscription.
func startOf(start any) any {
	if p, probes := start.(probeStart); probes {
		return p.start
	}
	return start
}

func (s *letterStream) Receive(ctx context.Context) (messages []forward.Message, err error) {
	for ; s.next < int64(len(s.letters)) && err == nil; s.next++ {
		m := forward.Message{Tag: uint64(s.next), Body: []byte{s.letters[s.next]}}
		m.Properties, err = wire.Properties{MessageID: s.id, Headers: wire.Table{streamOffset: s.next}}.Append(nil)
		if s.times != nil {
			m.Properties = origin.WithAppendTime(m.Properties, s.times[s.next].UnixNano())
		}
		if !strings.Contains(s.hidden, string(m.Body)) {
			messages = append(messages, m)
		}
	}
	if messages == nil {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return messages, err
}

func definitionWith(t testing.TB, key string, value any) *Definition {
	keys := map[string]any{"src-uri": "amqp://a", "src-queue": "log", "dest-uri": "amqp://", "dest-queue": "q"}
	keys[key] = value
	d, err := Parse("s", keys)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestReplacedStreamIsDetectedByCheckingTheLastForwardedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var at position
		for _, step := range []struct {
			why, stream, want string
			acks              []uint64
			err               error
		}{
			{why: "first attempt", stream: "abcd", want: "abcd", acks: []uint64{3, 0, 1}},
			{why: "c was not confirmed", stream: "abcde", want: "cde", acks: []uint64{2, 3, 4}},
			{why: "nothing is new", stream: "abcde", err: context.DeadlineExceeded},
			{why: "a longer stream", stream: "stuvwxyz", err: errStreamReplaced},
			{why: "from its beginning", stream: "stuvwxyz", want: "stuvwxyz", acks: []uint64{0, 1, 2, 3}},
			{why: "a shorter stream", stream: "k", err: errStreamReplaced},
			{why: "from its beginning", stream: "k", want: "k"},
		} {
			c := newCursor(definitionWith(t, "src-queue", "log"), at, time.Now, slog.New(slog.DiscardHandler), func(int64) {})
			c.subscribe = func(_ context.Context, start any, _ int, _ bool) (subscription, error) {
				offset, given := startOf(start).(int64)
				if _, isAge := startOf(start).(string); isAge { // the source's times show nothing
					offset = int64(len(step.stream))
				}
				return subscription{Source: &letterStream{letters: step.stream, next: offset}, isStream: given}, nil
			}
			source, err := c.open(t.Context(), 10, false)
			var messages []forward.Message
			if err == nil {
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				messages, err = source.Receive(ctx)
				cancel()
			}
			got := ""
			for _, m := range messages {
				got += string(m.Body)
			}
			if got != step.want || !errors.Is(err, step.err) || (source != nil && source.Ack(step.acks) != nil) {
				t.Fatalf("%s: received %q, %v; want %q, %v", step.why, got, err, step.want, step.err)
			}
			at = c.safe().position
		}
	})
}

func TestRelativeStreamOffsetIsMeasuredFromTheFirstAttempt(t *testing.T) {
	for configured, want := range map[any]any{"next": "65s", "last": "65s", "1m": "125s", "first": nil, int64(7): nil} {
		if got := (position{State: atTime, Since: 1000}).start(configured, time.Unix(1060, 0)); got != want {
			t.Errorf("start(%v) = %v, want %v", configured, got, want)
		}
	}
}

func TestShovelCheckpointKeepsItsStreamOffsetUnlessTheSourceChanges(t *testing.T) {
	d := definitionWith(t, "src-delete-after", int64(9))
	at := position{Source: d.sourceFingerprint(), State: atOffset, Next: 4}
	var stored []byte
	for _, l := range []uint64{level.Third, level.Fourth} {
		a := &attempt{Definition: d, handle: worker.NewTestHandle(nil), provider: &Provider{Level: func() uint64 { return l }}}
		if err := a.saveCheckpoint(t.Context(), new(int64(5)), at); err != nil {
			t.Fatal(err)
		}
		stored = a.handle.Checkpoint()
		if c, err := d.loadCheckpoint(stored); err != nil || *c.Remaining != 5 || (string(stored) == "5") != (l == level.Third) {
			t.Errorf("level %d: stored %s, loaded %+v, %v", l, stored, c, err)
		}
	}
	for _, change := range []struct {
		key   string
		value any
		keeps bool
	}{
		{"dest-queue", "other", true},
		{"src-uri", "amqp://user:password@b", true},
		{"src-uri", "amqp://a/other", false},
		{"src-queue", "other", false},
		{"src-consumer-args", map[string]any{streamOffset: "first"}, false},
	} {
		changed := definitionWith(t, change.key, change.value)
		changed.revision++
		if c, err := changed.loadCheckpoint(stored); err != nil || c.Remaining != nil || (c.Position == at) != change.keeps {
			t.Errorf("%+v: loaded %+v, %v", change, c, err)
		}
	}
}

func FuzzLoadCheckpoint(f *testing.F) {
	d := definitionWith(f, "src-delete-after", "queue-length")
	seed, _ := json.Marshal(checkpoint{Remaining: new(int64(3)), Position: position{Source: d.sourceFingerprint(), State: atOffset, Next: 4}})
	f.Add(seed)
	f.Add([]byte("-1"))
	f.Fuzz(func(t *testing.T, stored []byte) {
		if c, _ := d.loadCheckpoint(stored); (c.Remaining != nil && *c.Remaining < 0) || c.Position.Next < 0 {
			t.Errorf("loaded %+v", c)
		}
	})
}

// Version 0.5.0 derived this fingerprint. Unicode 17 added U+20C1.
func TestASourceKeepsItsFingerprintInEveryUnicodeVersion(t *testing.T) {
	if got := definitionWith(t, "src-queue", "é\u20c1").sourceFingerprint(); got != "3b4ddccb3a7af64a6e6bdf62" {
		t.Errorf("the fingerprint is %s", got)
	}
}
