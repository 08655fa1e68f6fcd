package dispatch

import (
	"log/slog"
	"testing"

	"github.com/warrenmq/warren/broker/leader/internal/loop"
	"github.com/warrenmq/warren/broker/leader/internal/store"
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/queue"
)

// emptyLog is a log without messages.
type emptyLog struct {
	store.Log
	state *queue.State
}

func (l emptyLog) Locked(f func(*queue.State)) { f(l.state) }

func TestConsumerWithoutCreditDoesNotMakeAPassVisitIdleConsumers(t *testing.T) {
	for name, filter := range map[string]string{"another filter": "color = 'b'", "no filter": ""} {
		t.Run(name, func(t *testing.T) {
			state, settings := queue.NewState(), queue.Settings{Name: "q"}
			state.Apply(queue.Entry{Commands: []queue.Command{queue.Configure{Queue: 1, Settings: settings}}})
			env := &Env{Loop: loop.New(slog.Default(), nil)}
			env.Store = store.NewReader(emptyLog{state: state}, env.Loop)
			q := New(env, nil, 1, &settings, tracker.New(new(tracker.Env), nil, state.Queue(1), &settings, 0))
			add := func(filter string, credit int) {
				c := &Consumer{Connected: new(true), Active: true, Filter: filter, Counted: true, Messages: credit, Bytes: 1}
				if err := q.Open(c, nil); err != nil {
					t.Fatal(err)
				}
				q.Add(c)
			}
			for range 5000 {
				add("color = 'a'", 1)
			}
			add(filter, 0)
			filtered{plain{q}}.deliver()
			if visited := len(env.skipped); visited != 1 {
				t.Errorf("the pass visited %d idle consumers, want 1", visited)
			}
		})
	}
}
