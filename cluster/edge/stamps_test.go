package edge

import (
	"bytes"
	"fmt"
	"math/rand"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

var sampleExtensions = queue.Extensions(nil).Append(queue.ExtensionMQTT, []byte("a/b"))

// A client resends its messages through another node. Meanwhile, leader changes cause lost batches and lost responses.
func TestIdempotentPublishesAreStoredOnceAcrossNodesAndLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const messages, rounds = 50, 4
		r := newConsumerRig(t)
		other := newEdge(t, r.l)
		other.cfg.Session.Incarnation++
		confirms := &tally{seen: make(map[uint64]int)}
		random := rand.New(rand.NewSource(*seed))
		for round := range rounds {
			r.stop()
			r.leadOver(&flakyLog{Log: r.log, rng: rand.New(rand.NewSource(random.Int63()))})
			for n := range messages * (round + 1) / rounds {
				m := queue.Message{Body: fmt.Append(nil, n), TTL: queue.NoTTL, Stamp: &queue.Stamp{Producer: queue.ProducerID{1}, Number: uint64(2 * n)}}
				receipt := confirm.Receipt{Confirms: confirms, Tag: uint64(n)}
				must(t, []*Edge{r.edge, other}[round%2].Publish(t.Context(), []queue.ID{rigQueue}, &m, receipt))
				time.Sleep(time.Duration(random.Intn(2)) * time.Millisecond)
			}
		}
		r.change()
		time.Sleep(time.Minute)
		_, h := r.subscribe(rounds * messages)
		time.Sleep(time.Second)
		got, seen := h.take(), map[string]bool{}
		for _, d := range got {
			if seen[string(d.Message.Body)] = true; d.Message.Stamp != nil {
				t.Errorf("message %s is delivered with its stamp", d.Message.Body)
			}
		}
		if len(got) != messages || len(seen) != messages {
			t.Errorf("delivered %v, want each of %d messages once", bodies(got), messages)
		}
		if confirms.count() != messages || confirms.seen[0] != rounds || confirms.err != nil {
			t.Errorf("confirms %v, error %v; want a success for every attempt", confirms.seen, confirms.err)
		}
	})
}

func TestMessageExtensionsSurviveRedeliveryAndUseByteCredit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newConsumerRig(t)
		m := queue.Message{TTL: queue.NoTTL, Extensions: sampleExtensions}
		must(t, r.edge.Publish(t.Context(), []queue.ID{rigQueue}, &m, confirm.Receipt{}))
		s, h := r.subscribe(2)
		for range 2 {
			time.Sleep(time.Second)
			got := h.take()
			if len(got) != 1 || !bytes.Equal(got[0].Message.Extensions, sampleExtensions) {
				t.Fatalf("delivered %+v", got)
			}
			if extra := got[0].Cost() - new(leader.Delivery).Cost(); extra != int64(len(sampleExtensions)) {
				t.Errorf("%d bytes of extensions cost %d", len(sampleExtensions), extra)
			}
			r.change()
			s.Settle(leader.Requeue, one(got[0].Seq))
		}
	})
}

func TestDeliverySizeIncludesMessageExtensions(t *testing.T) {
	for _, d := range sample() {
		if got, want := deliverySize(&d), len(appendDelivery(nil, &d)); got != want {
			t.Errorf("deliverySize(%+v) = %d, want %d", d, got, want)
		}
	}
}

func TestPublishWithAnInvalidProducerSequenceNumberIsRejected(t *testing.T) {
	m := queue.Message{Stamp: &queue.Stamp{Number: 1, Floor: 2}}
	if err := newEdge(t, &local{}).Publish(t.Context(), []queue.ID{rigQueue}, &m, confirm.Receipt{}); err == nil {
		t.Error("a floor above the number is accepted")
	}
}
