package nodequery

import (
	"bytes"
	"context"
	"encoding/gob"
	"log/slog"
	"reflect"
	"testing"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// These are the wire types of version 0.1.0. They must not change.
type (
	releasedRequest struct {
		About, Name, Tell, Value string
		Ranges                   stats.Ranges
		Queues                   []queue.ID
		Heads, Alone             bool
		After                    uint64
		Lines                    int
		Order                    releasedOrder
		Since                    map[string]releasedPositions
		Owners                   []string
	}
	releasedOrder struct {
		Falling bool
		Most    int
		VHosts  []string
	}
	releasedPositions struct {
		Groups  map[uint64]uint64
		Samples uint64
		Again   map[uint64][]queue.ID
		Many    map[uint64]bool
		Rest    bool
	}
	releasedResponse struct {
		Node   string
		Column releasedColumn
		Values map[uint64]releasedValues
	}
	releasedColumn struct {
		Groups  map[uint64]releasedChanges
		Samples uint64
	}
	releasedChanges struct {
		Values      []leader.Value
		Whole, Many bool
		Position    uint64
		Again       []queue.ID
	}
	releasedValues struct {
		Queues []uint64
		Values []float64
	}
)

func decoded[T any](t *testing.T, raw []byte) (v T) {
	t.Helper()
	if err := decode(raw, &v); err != nil {
		t.Fatal(err)
	}
	return v
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestRequestEncodingMatchesTheFirstRelease(t *testing.T) {
	current := Request{
		Kind: AdminCommand, Name: "n", Ranges: stats.Ranges{{Count: 1}}, Queues: []queue.ID{2}, Heads: true, Publishers: true,
		VHosts: []string{"v"}, Limit: 3, Owners: []string{"o"}, After: 4, Lines: 5, Command: "c", Value: "x",
	}
	released := releasedRequest{
		About: "order", Name: "n", Ranges: current.Ranges, Queues: []queue.ID{2}, Heads: true, Alone: true,
		Order: releasedOrder{true, 3, []string{"v"}}, Owners: []string{"o"}, After: 4, Lines: 5, Tell: "c", Value: "x",
	}
	equal(t, decoded[releasedRequest](t, encodeRequest(&current)), released)
	got, err := decodeRequest(encode(released))
	equal(t, err, nil)
	equal(t, *got, current)
}

// slowHeads is a fake Observer for queues 7 and 8 in group 1. It reads one head message per round.
type slowHeads struct{ Observer }

func (slowHeads) Column(_ context.Context, c observe.Column) map[uint64]leader.Column {
	if c.Resume {
		return map[uint64]leader.Column{1: {Values: []leader.Value{{Queue: c.Unread[1][0], Value: 80}}}}
	}
	return map[uint64]leader.Column{1: {Values: []leader.Value{{Queue: 7, Value: 70}}, Unread: []queue.ID{8}}}
}

// An older node caches column values and requests only the changes. This version sends all values instead, and sets Whole so that the older
// node replaces its cache. Follow-up rounds carry only the remaining values, so they must not set Whole.
func TestSortColumnValuesCanBeSentToAnOlderNode(t *testing.T) {
	respond := func(since releasedPositions) releasedResponse {
		r := Responder{Node: "new", Observer: slowHeads{}, Logger: slog.Default()}
		req := releasedRequest{About: "column", Name: HeadColumn, Since: map[string]releasedPositions{"new": since}}
		return decoded[releasedResponse](t, r.Respond(t.Context(), encode(req)))
	}
	first := respond(releasedPositions{Groups: map[uint64]uint64{1: 99}, Samples: 5})
	equal(t, first.Column.Groups[1], releasedChanges{Whole: true, Again: []queue.ID{8}})
	equal(t, first.Values[1], releasedValues{[]uint64{7}, []float64{70}})
	rest := respond(releasedPositions{Rest: true, Again: map[uint64][]queue.ID{1: {8}}})
	equal(t, rest.Column.Groups, map[uint64]releasedChanges{1: {}})
	equal(t, rest.Values[1], releasedValues{[]uint64{8}, []float64{80}})
}

// An older node lists a queue in Again if its first message is unread or its average is changing. Only the former needs another round.
func TestSortColumnValuesCanBeReadFromAnOlderNode(t *testing.T) {
	c := Client{Logger: slog.Default(), Broadcast: func(_ context.Context, raw []byte) [][]byte {
		changes, values := releasedChanges{Whole: true, Position: 99, Again: []queue.ID{8}}, releasedValues{[]uint64{7}, []float64{70}}
		if since, ok := decoded[releasedRequest](t, raw).Since["old"]; ok {
			equal(t, since, releasedPositions{Rest: true, Groups: map[uint64]uint64{1: 99}, Again: map[uint64][]queue.ID{1: {8}}})
			changes, values = releasedChanges{Position: 99}, releasedValues{[]uint64{7, 8}, []float64{0, 80}}
		}
		return [][]byte{encode(releasedResponse{"old", releasedColumn{map[uint64]releasedChanges{1: changes}, 5}, map[uint64]releasedValues{1: values}})}
	}}
	for name, want := range map[string]map[queue.ID]float64{HeadColumn: {7: 70, 8: 80}, "messages_details.avg": {7: 70}} {
		got, err := c.Column(t.Context(), name, nil, stats.Ranges{}, Column{})
		equal(t, err, nil)
		equal(t, got, Column{Values: want})
	}
}

// encode and decode work as released nodes do.
func encode(v any) []byte {
	var b bytes.Buffer
	if err := gob.NewEncoder(&b).Encode(v); err != nil {
		panic(err)
	}
	return b.Bytes()
}

func decode(raw []byte, v any) error { return gob.NewDecoder(bytes.NewReader(raw)).Decode(v) }
