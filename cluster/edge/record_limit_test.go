package edge

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/inflight"
	pb "github.com/warrenmq/warren/proto"
)

func unackedUse(m *budget.Budget) (bytes int64, waiting int) {
	synctest.Wait()
	u := m.Status().Uses[budget.Unacked]
	return u.Bytes, u.Waiting
}

// exhaust returns a budget whose memory is all held by the returned account.
func exhaust() (*budget.Budget, *budget.Account) {
	m := budget.New(1 << 20)
	hog := m.Account(budget.Unacked, "")
	hog.Charge(1 << 20)
	return m, hog
}

func TestEdgeWithholdsCreditWhileRecordsDoNotFit(t *testing.T) {
	for name, c := range map[string]leader.Consumer{"consumer": {}, "browser": {Browse: true, Start: leader.Start{From: leader.FromFirst}}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, h := newConsumerRig(t), &hold{}
				memory, hog := exhaust()
				r.edge.cfg.Memory = memory
				c.Messages, c.Bytes = 1000, 1<<20
				deliveries := inflight.NewHolder(budget.New(1<<30), "/", 1)
				s, err := r.edge.Consume(t.Context(), rigQueue, c, deliveries, h)
				must(t, err)
				expect := func(when string, want int) {
					t.Helper()
					time.Sleep(time.Second)
					if got := len(h.take()); got != want {
						t.Fatalf("%s: %d deliveries, want %d", when, got, want)
					}
				}
				r.publish(make([]string, 32)...)
				expect("with few records", 32)
				r.publish(make([]string, 300)...)
				expect("at the limit", 0)
				if !deliveries.Waiting() {
					t.Error("the wait for memory is not reported")
				}
				r.change()
				expect("under the next leader", 0)
				s.Settle(leader.Ack, []queue.Range{{First: 1, Last: 5}})
				expect("after acknowledgements", 5)

				unused := make(chan int, 1)
				s.Drain(false, func(ev leader.Drained) { unused <- ev.Unused })
				if got := <-unused; got != 1000-37 {
					t.Fatalf("a drain revoked %d credits, want %d", got, 1000-37)
				}
				s.Credit(200, 0)
				expect("with new credit", 0)
				hog.Close()
				expect("with free memory", 200)
				if deliveries.Waiting() {
					t.Error("the wait for memory is still reported")
				}
				s.Release(leader.Interrupt)
				expect("after the release", 0)
				if bytes, waiting := unackedUse(memory); bytes != 0 || waiting != 0 {
					t.Errorf("%d bytes and %d requests are left", bytes, waiting)
				}
			})
		})
	}
}

func TestRequestsWithManySpansTravelInPieces(t *testing.T) {
	var spans []leader.Span
	for i := range uint64(2*pieceSpans + 1) {
		spans = appendSpan(spans, 2*i+1, 0)
	}
	for _, want := range []leader.Request{leader.Settle{Sub: 1, Answer: leader.Fail, Spans: spans}, leader.Resume{Sub: 1, Held: spans}} {
		stream := make(chan *pb.ConsumeRequest, 10)
		must(t, sendInPieces(want, func(m *pb.ConsumeRequest) error {
			stream <- m
			return nil
		}))
		sent := len(stream)
		got, err := receiveRequest(func() (*pb.ConsumeRequest, error) { return <-stream, nil })
		must(t, err)
		if sent != 3 || !slices.Equal(spansOf(got), spans) {
			t.Errorf("%T: %d of %d spans arrived in %d messages", want, len(spansOf(got)), len(spans), sent)
		}
	}
}

func TestLeaderChangeBetweenThePiecesOfARequeue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const held = 8200 // two pieces
		r := newConsumerRig(t)
		first, h := r.subscribe(held)
		r.publish(make([]string, held+1)...)
		h.take()
		r.stop()
		log := &stepLog{Log: r.log}
		r.leadOver(log)
		for time.Sleep(time.Second); log.apply() || log.answer(); {
			synctest.Wait()
		}
		first.Release(leader.Fail)
		_, h = r.subscribe(held + 1)
		synctest.Wait()
		log.apply()
		log.answer()
		wantBodies(t, "after the first piece", h.take())
		r.change()
		got := h.take()
		if len(got) != held+1 {
			t.Fatalf("%d deliveries, want %d", len(got), held+1)
		}
		for i, d := range got[:held] {
			if d.Seq != uint64(i+1) || d.Returned != 1 {
				t.Fatalf("delivery %d is message %d, requeued %d times", i+1, d.Seq, d.Returned)
			}
		}
	})
}
