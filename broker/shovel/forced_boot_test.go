package shovel

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/internal/origin"
	"github.com/warrenmq/warren/broker/wire"
)

const epoch = 1 << 44 // what a forced recovery adds to the offsets

// stored is a message's offset, and its append time in seconds.
type stored struct{ offset, second int64 }

// sparseStream is a fake stream whose offsets have gaps.
type sparseStream struct {
	letterStream
	rest []stored
}

func (s *sparseStream) Receive(ctx context.Context) ([]forward.Message, error) {
	if len(s.rest) == 0 {
		return s.letterStream.Receive(ctx)
	}
	m := s.rest[0]
	s.rest = s.rest[1:]
	properties, err := wire.Properties{Headers: wire.Table{streamOffset: m.offset}}.Append(nil)
	return []forward.Message{{Properties: origin.WithAppendTime(properties, m.second*int64(time.Second))}}, err
}

func TestAfterAForcedBootAShovelSkipsOnlyWhatItHasForwarded(t *testing.T) {
	identity := func(first, second string) string {
		return strings.Repeat(first, 16) + strings.Repeat(second, 16) + ".1"
	}
	for name, c := range map[string]struct {
		last     stored // the last forwarded message
		identity string
		stream   []stored
		end      int64
		resumes  int64 // 0 repeats the stream
	}{
		"shorter":                {stored{4, 5}, identity("c", "b"), []stored{{0, 1}, {1, 2}}, epoch + 2, 2},
		"shorter, and has grown": {stored{2, 5}, identity("c", "b"), []stored{{0, 1}, {1, 5}, {epoch + 2, 9}, {epoch + 3, 9}}, epoch + 4, 2},
		"a second forced boot":   {stored{epoch + 4, 5}, identity("c", "b"), []stored{{0, 1}, {epoch + 1, 2}}, 2*epoch + 2, epoch + 2},
		"recover_queues":         {stored{4, 5}, identity("a", "b"), []stored{{0, 1}, {1, 2}}, epoch + 2, 2},
		"reused, recover_queues": {stored{4, 5}, identity("a", "b"), []stored{{0, 1}, {1, 7}}, epoch + 2, 0},
		"another cluster":        {stored{4, 5}, identity("c", "d"), []stored{{0, 1}, {1, 2}}, epoch + 2, 0},
		"reused offsets":         {stored{4, 5}, identity("c", "b"), []stored{{0, 1}, {1, 7}}, epoch + 2, 0},
		"another survivor":       {stored{epoch + 4, 5}, identity("c", "b"), []stored{{0, 1}, {1, 2}}, 2*epoch + 2, 0},
		"one in the same epoch":  {stored{epoch + 3, 5}, identity("c", "b"), []stored{{0, 1}, {epoch + 1, 2}, {epoch + 2, 3}, {epoch + 3, 4}}, epoch + 4, 0},
		"another, longer one":    {stored{epoch + 1, 5}, identity("c", "b"), []stored{{0, 1}, {1, 2}, {2, 2}}, epoch + 3, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			at := position{Source: "s", State: atOffset, Stream: identity("a", "b"), Next: c.last.offset + 1, Appended: c.last.second * 1000, Digest: 1 << 32}
			cursor := newCursor(definitionWith(t, "src-queue", "log"), at, time.Now, slog.New(slog.DiscardHandler), func(int64) {})
			cursor.subscribe = func(_ context.Context, start any, _ int, _ bool) (subscription, error) {
				offset, _ := startOf(start).(int64)
				if startOf(start) == "next" {
					offset = c.end
				}
				rest := slices.DeleteFunc(slices.Clone(c.stream), func(m stored) bool { return m.offset < offset })
				return newSubscription(&sparseStream{rest: rest}, origin.Origin{Stream: c.identity, Offset: offset}.String(), true), nil
			}
			_, err := cursor.open(t.Context(), 10, true)
			if got := cursor.safe().Next; got != c.resumes || errors.Is(err, errStreamReplaced) != (got == 0) {
				t.Errorf("%s: resumes at %d with the error %v, want %d", name, got, err, c.resumes)
			}
		})
	}
}
