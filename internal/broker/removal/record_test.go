package removal

import (
	"encoding/json"
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

var start = time.Date(2030, 1, 31, 3, 12, 7, 0, time.UTC)

func atStart() time.Time { return start }

func expiredIn(name string) Cause { return Cause{Queue: name, Action: Discarded, Reason: "expired"} }

func search(t testing.TB, r *Record, q Query) Result {
	t.Helper()
	result, err := r.Search(t.Context(), q, 10, nil)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func TestResultSurvivesJSON(t *testing.T) {
	r := New(MaxBytes, atStart)
	r.Add("/", start, expiredIn("orders"), message091(t, wire.Properties{MessageID: "m", Headers: wire.Table{"n": int32(17)}}))
	r.Add("other", start, expiredIn("orders"), message091(t, wire.Properties{MessageID: "m"}))
	r.AddGap("/", start, expiredIn("orders"), 3)
	r.AddGap("/", start.Add(time.Second), expiredIn("orders"), 4)
	encoded, err := json.Marshal(search(t, r, Query{VHost: "/", MessageID: "m"}))
	if err != nil {
		t.Fatal(err)
	}
	var got Result
	if err := json.Unmarshal(encoded, &got); err != nil {
		t.Fatal(err)
	}
	want := Result{
		Entries: []Entry{{"/", start, expiredIn("orders"), Identity{MessageID: "m", Exchange: "events", RoutingKey: "key", Headers: map[string]string{"n": "17"}}}},
		Gaps:    []Gap{{"/", start, start.Add(time.Second), 7, expiredIn("orders")}},
		Started: start, Since: start,
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestSearchReturnsTheNewestVisibleEntries(t *testing.T) {
	r, m := New(MaxBytes, atStart), message091(t, wire.Properties{MessageID: "m"})
	for i := range 100 {
		r.Add("/", start.Add(time.Duration(i)), expiredIn(fmt.Sprint("q", i)), m)
	}
	r.AddGap("/", start, expiredIn("q99"), 1)
	got, err := r.Search(t.Context(), Query{VHost: "/", MessageID: "m"}, 2, func(c Cause) bool { return c.Queue != "q99" })
	if err != nil || len(got.Entries) != 2 || got.Entries[0].Queue != "q97" || got.Entries[1].Queue != "q98" || !got.More || len(got.Gaps) > 0 {
		t.Errorf("got %+v, %v, want q97, q98 and more", got, err)
	}
}

func TestSearchReportsTruncatedHeaders(t *testing.T) {
	headers := wire.Table{}
	for i := range 20 {
		headers[fmt.Sprintf("h%02d", i)] = strings.Repeat("v", 100)
	}
	r := New(MaxBytes, atStart)
	r.Add("/", start, expiredIn("q"), message091(t, wire.Properties{Headers: headers}))
	for name, want := range map[string]uint64{"h00": 0, "h19": 1} {
		if got := search(t, r, Query{VHost: "/", HeaderName: name, HeaderValue: "other"}); got.Truncated != want || len(got.Entries) > 0 {
			t.Errorf("%s: got %+v, want %d truncated", name, got, want)
		}
	}
}

func TestFloodReplacesOnlyItsOwnEntries(t *testing.T) {
	r, kept, flood := New(200_000, atStart), message091(t, wire.Properties{MessageID: "kept"}), message091(t, wire.Properties{MessageID: "flood"})
	r.Add("a", start, expiredIn("orders"), kept)
	r.Add("b", start, Cause{Action: NotRouted, Reason: ReasonUnroutable}, kept)
	for i := range 10_000 {
		r.Add("a", start.Add(time.Duration(i)), Cause{Action: NotRouted, Reason: ReasonUnroutable}, flood)
	}
	a, b := search(t, r, Query{VHost: "a", MessageID: "kept"}), search(t, r, Query{VHost: "b", MessageID: "kept"})
	if len(a.Entries) != 1 || !a.Since.After(start) {
		t.Errorf("the flooded virtual host has %+v, want its queue's entry and a later Since", a)
	}
	if len(b.Entries) != 1 || !b.Since.Equal(start) {
		t.Errorf("the other virtual host has %+v, want everything", b)
	}
}

func heapBytes() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestMemoryStaysWithinTheLimit(t *testing.T) {
	const limit = 2_000_000
	m := message091(t, wire.Properties{MessageID: "m", Headers: wire.Table{"h": strings.Repeat("v", 100)}})
	for _, vhosts := range []int{1, 50, 5000} {
		before := heapBytes()
		r := New(limit, atStart)
		if r.Bytes() != 0 {
			t.Errorf("an empty record uses %d bytes", r.Bytes())
		}
		for i := range 15_000 {
			vhost, cause := fmt.Sprint(i%vhosts), expiredIn(fmt.Sprint("queue", i))
			r.Add(vhost, start, cause, m)
			r.AddGap(vhost, start, cause, 1)
		}
		if heap := heapBytes() - before; heap > limit || r.Bytes() > limit || r.Bytes() < limit/2 {
			t.Errorf("%d virtual hosts: the heap grew by %d bytes and the record counts %d, want up to %d", vhosts, heap, r.Bytes(), limit)
		}
	}
}
