package leader_test

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/leader"
)

// A consumer that comes or goes is in no entry, and an answer takes effect in two steps: the journal has them all.
func TestChangesAreToldOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &slowLog{}
		r := newRig(t, leader.Config{Log: log})
		var position uint64
		ask := func(when string, whole bool, values ...leader.Value) {
			t.Helper()
			synctest.Wait()
			c, err := r.engine.ValuesSince(t.Context(), position, nil, false, func(f *leader.Figures) float64 {
				return float64(100*uint64(f.Consumers) + 10*f.Unacked + f.Ready)
			})
			if position = c.Position; err != nil || c.Whole != whole || !slices.Equal(c.Values, values) {
				t.Errorf("%s: %+v, %v; want %v, whole %v", when, c, err, values, whole)
			}
		}
		is := func(v float64) leader.Value { return leader.Value{Queue: q1, Value: v} }
		ask("at first", true)
		r.publish("1", "2")
		ask("after a publish", false, is(2))
		ask("after nothing", false)
		at, _ := r.attach("a")
		request(t, at, leader.Resumed{}, leader.Subscribe{Sub: 1, Queue: q1, Consumer: consumer(1)})
		ask("with a consumer", false, is(111))
		request(t, at, leader.Cancel{Sub: 1})
		ask("without", false, is(11))
		log.hold(true)
		request(t, at, leader.Settle{Sub: 1, Queue: q1, Number: 1, Answer: leader.Ack, Spans: seqs(1, 1)})
		ask("after an ack", false, is(1))
		log.hold(false)
		ask("after its commit", false, is(1))
		r.succeed(resumes)
		ask("at another leader", true, is(1))
	})
}
