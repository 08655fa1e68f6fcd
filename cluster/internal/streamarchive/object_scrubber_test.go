package streamarchive

import (
	"testing"
	"time"
)

// No stored progress may postpone the next pass by much more than its interval.
func FuzzDecodeProgress(f *testing.F) {
	f.Add([]byte(`{"started":"2026-01-01T00:00:00Z","next":7,"failures":1}`))
	f.Add([]byte(`{"started":"9999-01-01T00:00:00Z"}`))
	f.Add([]byte(`{"next":-1}`))
	now := time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)
	f.Fuzz(func(t *testing.T, content []byte) {
		if p := decodeProgress(content, now); p.Started.After(now.Add(time.Hour)) {
			t.Fatalf("%q was decoded as %+v", content, p)
		}
	})
}
