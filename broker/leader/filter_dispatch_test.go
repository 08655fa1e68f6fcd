package leader_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

// publishColored publishes messages whose "color" header is the first letter of their body.
func (g *groupRig) publishColored(bodies string) {
	g.send(colored(g.t, bodies)...)
	synctest.Wait()
}

func colored(t *testing.T, bodies string) (list []queue.Message) {
	for body := range strings.FieldsSeq(bodies) {
		list = append(list, withHeaders(t, body, wire.Table{"color": body[:1]}))
	}
	return list
}

func (g *groupRig) consumeFiltered(sub uint64, credit int, filter string) {
	g.do(leader.Subscribe{Sub: sub, Queue: q1, Consumer: leader.Consumer{Messages: credit, Bytes: 1 << 40, Filter: filter}})
}

func TestUnmatchedMessagesKeepPositionAndAreNotMarkedRedelivered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newEdgeRig(t, nil, queue.Settings{})
		g.publishColored("b1 r1 b2 r2 b3 r3")
		g.consumeFiltered(1, 3, "color = 'r'")
		g.expect("selected", "1:r1 1:r2 1:r3")
		if c := g.counts(); c.Ready != 3 || c.Unacked != 3 {
			t.Errorf("counts: %+v", c)
		}
		g.do(leader.Get{Sub: 2, Queue: q1})
		g.expect("basic.get", "2:got true b1 left 2")
		g.answer(2, leader.Requeue, 1)
		g.answer(1, leader.Ack, 6)
		g.do(leader.Release{Sub: 1})
		g.consume(3, 9)
		g.expect("a later consumer", "3:b1* 3:r1* 3:b2 3:r2* 3:b3")
	})
}

func TestTTLAndMaxLengthApplyToMessagesThatMatchNoFilter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newEdgeRig(t, nil, queue.Settings{MaxLength: limit(1), MessageTTL: limit(1000), DeadLetters: true})
		g.consumeFiltered(1, 9, "color = 'r'")
		g.publishColored("b1 r1 b2")
		g.expect("selected", "1:r1")
		time.Sleep(2 * time.Second)
		want(t, "dead-lettered", g.router.take(), "q1:b1 maxlen", "q1:b2 expired")
	})
}

func TestSingleActiveConsumerModeIgnoresTheFiltersOfStandbyConsumers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newEdgeRig(t, nil, queue.Settings{SingleActive: true})
		g.consumeFiltered(1, 9, "color = 'r'")
		g.consumeFiltered(2, 9, "color = 'b'")
		g.publishColored("b1 r1")
		g.expect("active", "1:r1")
		g.do(leader.Cancel{Sub: 1})
		g.expect("its successor", "2:b1")
	})
}

func TestFiltersAndMessageGroupsAreMutuallyExclusive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newEdgeRig(t, nil, queue.Settings{})
		g.consumeFiltered(1, 9, "color = 'r'")
		g.publishColored("r1")
		g.expect("selected", "1:r1")
		g.configure(queue.Settings{GroupKey: "header:color"})
		g.expect("groups are turned on", "1:cancelled "+leader.ErrFilterWithGroups.Error())
		g.consumeFiltered(2, 9, "color = 'r'")
		g.expect("a new consumer", "2:subscribed "+leader.ErrFilterWithGroups.Error())
		g.consume(3, 9)
		g.expect("the canceled consumer's message", "3:r1*")
	})
}

// Many filtered consumers share one scan budget, so each needs several passes to examine a batch of new messages. The queue must not drop a
// message that a waiting consumer has yet to examine.
func TestLaggingFilterScanLosesNoMessages(t *testing.T) {
	for name, settings := range map[string]queue.Settings{
		"length limit": {MaxLength: limit(1)},
		"TTL of 0":     {MessageTTL: limit(0)},
	} {
		subtest(t, name, func(t *testing.T) {
			g := newEdgeRig(t, nil, settings)
			g.consumeFiltered(1, 999, "color = 'r'")
			g.publishColored("r")
			g.expect("the first message reserves the others", "1:r")
			for sub := range uint64(50) {
				g.consumeFiltered(2+sub, 1, "color = 'none'")
			}
			g.publishColored(strings.Repeat("r b ", 200))
			if got := len(g.deliveries()); got != 200 {
				t.Errorf("the waiting consumer got %d of its 200 messages", got)
			}
			if left := g.counts().Ready; left > 1 {
				t.Errorf("%d unselected messages are left", left)
			}
		})
	}
}

func TestASlowScanDoesNotSuspendTheLengthLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newEdgeRig(t, nil, queue.Settings{MaxLength: limit(1)})
		log := g.countReads()
		g.consumeFiltered(1, 1, "color = 'none'")
		log.delay.Store(int64(time.Millisecond))
		g.publishColored(strings.Repeat("b ", 10_000))
		time.Sleep(time.Minute)
		if left, reads := g.messages(), log.reads.Load(); left != 1 || reads > 5000 {
			t.Errorf("%d messages are left after %d reads, want the limit to apply before the scan ends", left, reads)
		}
	})
}
