package topology

import (
	"errors"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/varint"
)

func TestControlArgumentsFromBelowLevel4StayIgnoredUntilRevised(t *testing.T) {
	const name = "x-max-delivery-rate"
	top := world(t)
	top.SetLevel(level.Third)
	old := must(t, top, durable("old", Arguments{name: 2.5})).Queue
	top.SetLevel(level.Fourth)
	expect := func(q *Queue, rate float64) {
		t.Helper()
		var w writer
		w.queue(q)
		r := reader{in: varint.NewReader(w.buf)}
		restored := r.queue(q.VHost)
		if got := top.Settings(&restored).Controls.DeliveryRate; got != rate || q.HasLegacyArguments() != (rate == 0) {
			t.Errorf("%s: rate %v, want %v; legacy: %t", q.Name, got, rate, q.HasLegacyArguments())
		}
	}
	expect(old, 0)
	expect(must(t, top, ReviseQueue{Queue: durable("old", Arguments{name: 2.5}).Queue}).Queue, 0)
	expect(must(t, top, ReviseQueue{Queue: durable("old", Arguments{name: int32(3)}).Queue}).Queue, 3)
	expect(must(t, top, durable("new", Arguments{name: 2.5})).Queue, 2.5)
	expect(must(t, top, durable("new", nil)).Queue, 2.5)
	if _, err := top.Apply(durable("new", Arguments{name: 3.5})); !errors.Is(err, ErrPreconditionFailed) {
		t.Errorf("redeclaration with another rate: %v", err)
	}
}

func TestARevisionChangesTheTimeoutActionFromLevel6(t *testing.T) {
	const name = "x-consumer-timeout-action"
	for at, want := range map[uint64]string{level.Fifth: "anything", level.Sixth: "close"} {
		top := world(t)
		top.SetLevel(at)
		must(t, top, durable("new", Arguments{name: "anything"}))
		if got := must(t, top, ReviseQueue{Queue: durable("new", Arguments{name: "close"}).Queue}).Queue.Arguments[name]; got != want {
			t.Errorf("level %d: got %v, want %s", at, got, want)
		}
	}
}
