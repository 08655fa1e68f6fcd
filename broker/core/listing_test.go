package core_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

func (f *fixture) tagsOf(id queue.ID) (tags []string) {
	l := f.broker.Listing()
	l.Queues = []queue.ID{id}
	for k := range l.Consumers() {
		tags = append(tags, k.Describe().Tag)
	}
	return slices.Sorted(slices.Values(tags))
}

func TestAQueuesConsumersAreFoundAsTheyComeAndGo(t *testing.T) {
	withQueue(t, nil, func(f *fixture) {
		r := rand.New(rand.NewPCG(1, 0))
		open := []*core.Consumer{f.consume(core.ConsumeOptions{})}
		id := open[0].Queue.ID
		for range 200 {
			if len(open) == 0 || r.IntN(2) == 0 {
				open = append(open, f.consume(core.ConsumeOptions{}))
			} else {
				i := r.IntN(len(open))
				open[i].Close(leader.Requeue)
				open = slices.Delete(open, i, i+1)
			}
			var want []string
			for _, k := range open {
				want = append(want, k.Tag)
			}
			if slices.Sort(want); !slices.Equal(f.tagsOf(id), want) || len(f.tagsOf(id+1)) > 0 {
				f.Fatalf("the queue has the consumers %v, want %v", f.tagsOf(id), want)
			}
		}
	})
}

func TestAChannelIsIdleOnlyWithoutAConsumer(t *testing.T) {
	withQueue(t, nil, func(f *fixture) {
		expect := func(idleChannels int, idle bool) {
			f.Helper()
			uses := slices.Collect(f.broker.Listing().Uses(time.Now()))
			if len(uses) != 1 || uses[0].Channels != 2 || uses[0].IdleChannels != idleChannels || uses[0].Idle != idle {
				f.Errorf("got %+v, want %d idle channels and Idle=%v", uses, idleChannels, idle)
			}
		}
		if _, err := f.client.NewSession(f.ctx, core.SessionOptions{Channel: 2}); err != nil {
			f.Fatal(err)
		}
		expect(0, false)
		time.Sleep(10 * time.Second)
		expect(2, true)
		f.consume(core.ConsumeOptions{})
		expect(1, false)
	})
}

type closingConn struct{ coretest.Conn }

func (closingConn) Status() core.Status { return core.Status{Closing: true} }

func TestAClosingConnectionIsNotIdle(t *testing.T) {
	withQueue(t, nil, func(f *fixture) {
		closing, _ := coretest.Connect(t, f.broker, closingConn{})
		time.Sleep(10 * time.Second)
		l := f.broker.Listing()
		l.Names = []string{closing.Info.Name}
		if uses := slices.Collect(l.Uses(time.Now())); len(uses) != 1 || uses[0].Idle {
			t.Errorf("got %+v", uses)
		}
	})
}
