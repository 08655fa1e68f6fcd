package edge

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/consume"
	"github.com/warrenmq/warren/internal/inflight"
)

type overtake struct {
	messages uint64
	atStart  bool
}

type overtakenConsumer struct {
	consume.NoDeliveries
	got chan overtake
}

func (k overtakenConsumer) Overtaken(messages uint64, atStart bool) {
	k.got <- overtake{messages, atStart}
}

func TestReadersLearnOfRetentionButNotOfUnusedOffsets(t *testing.T) {
	for _, remote := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := newStreamRig(t)
			r.own.absent.Store(remote)
			apply := func(c queue.Command) {
				r.log.Propose(queue.EncodeCommands(c), func(_ []queue.Result, err error) { must(t, err) })
				r.change()
			}
			k := overtakenConsumer{got: make(chan overtake, 10)}
			consumer := leader.Consumer{Start: fromFirst, Messages: -1, Bytes: 1 << 30, Filter: "FALSE"}
			sub, err := r.far.Consume(t.Context(), rigQueue, consumer, inflight.Unlimited, k)
			must(t, err)
			defer sub.Release(leader.Interrupt)
			reader := r.open(fromFirst)
			defer reader.Close()
			var buffer queue.StreamBuffer
			// step changes the stream while the readers wait, and then lets them read to the end.
			step := func(name string, want overtake, change func()) {
				r.configure(true)
				change()
				r.configure(false)
				var got []overtake
				for len(k.got) > 0 {
					got = append(got, <-k.got)
				}
				if wanted := slices.DeleteFunc([]overtake{want}, func(o overtake) bool { return o.messages == 0 }); !slices.Equal(got, wanted) {
					t.Errorf("remote %v, %s: the consumer learned %v, want %v", remote, name, got, wanted)
				}
				buffer.Reuse(nil)
				must(t, reader.Read(t.Context(), &buffer, 1<<20))
				if buffer.Removed != want.messages {
					t.Errorf("remote %v, %s: the reader missed %d messages, want %d", remote, name, buffer.Removed, want.messages)
				}
			}
			publish := func(n int) {
				r.publish(slices.Repeat([]string{"m"}, n)...)
				synctest.Wait()
			}
			const epoch = 1 << 44
			step("all removed", overtake{2, true}, func() { publish(2); apply(queue.Purge{Queue: rigQueue, Through: 2}) })
			step("some removed", overtake{3, false}, func() { publish(5); apply(queue.Purge{Queue: rigQueue, Through: 5}) })
			step("recovery", overtake{}, func() { apply(queue.Renew{Queue: rigQueue, Life: 1}); publish(1) })
			step("recovery, and read messages removed", overtake{}, func() {
				apply(queue.Renew{Queue: rigQueue, Life: 2})
				publish(1)
				apply(queue.Purge{Queue: rigQueue, Through: epoch + 8})
			})
			step("removed across a recovery", overtake{3, false}, func() {
				publish(1)
				apply(queue.Renew{Queue: rigQueue, Life: 3})
				publish(3)
				apply(queue.Purge{Queue: rigQueue, Through: 3*epoch + 12})
			})
		})
	}
}
