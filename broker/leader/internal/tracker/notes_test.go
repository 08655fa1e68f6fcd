package tracker

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/varint"
)

// With the source's Since, the next leader would take the delays that were left out to have ended.
func TestNotesWithoutDelaysKeepTheTimeOfTheArrival(t *testing.T) {
	arrival := time.Unix(1_800_000_000, 0)
	source := &Queue{Since: arrival.Add(-time.Hour)}
	source.expiry.fresh = 7
	source.retries.add(1, arrival.Add(time.Minute))
	q := &Queue{Since: arrival, env: &Env{Now: func() time.Time { return arrival }}}
	r := varint.NewReader(AppendNotesWithoutDelays(nil, source))
	ReadNotes(&r, q)
	if !r.Done() || !q.Since.Equal(arrival) || q.expiry.fresh != 7 || q.retries.waits(1) {
		t.Errorf("decoded %v, Since %v, fresh %d, delays %v", r.Done(), q.Since, q.expiry.fresh, q.retries.until)
	}
}
