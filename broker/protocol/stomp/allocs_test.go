//go:build !race

package stomp

import (
	"context"
	"io"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/test/stompclient"
)

// burst is the number of messages per run of an allocation test.
const burst = 1000

// checkAllocations fails the test if f allocates for every message. It tolerates allocations per read or write. It also uses the counter to
// verify that every message was handled.
func checkAllocations(t *testing.T, handled *atomic.Uint64, f func()) {
	t.Helper()
	const runs = 5
	n := testing.AllocsPerRun(runs, func() { f(); synctest.Wait() })
	t.Logf("%v allocations for %d messages", n, burst)
	if limit := burst / 4; n > float64(limit) {
		t.Errorf("more than %d allocations", limit)
	}
	if got, want := handled.Load(), uint64((runs+1)*burst); got != want { // +1 for the warm-up run of AllocsPerRun
		t.Errorf("%d messages were handled, want %d", got, want)
	}
}

// connectRaw returns a connected client that does not read.
func (r *rig) connectRaw() *stompclient.Client {
	c := r.dialRaw()
	must(io.WriteString(c.Conn, "CONNECT\naccept-version:1.2\n\n\x00"))
	must(c.Read())
	return c
}

// countingPublisher confirms every message at once.
type countingPublisher struct {
	published atomic.Uint64
	tag       [1]uint64
}

func (p *countingPublisher) Publish(_ context.Context, _ []queue.ID, _ *queue.Message, r confirm.Receipt) error {
	p.published.Add(1)
	p.tag[0] = r.Tag
	r.Confirms.Confirmed(p.tag[:], nil)
	return nil
}

func TestAllocationsOfSend(t *testing.T) {
	for name, receipt := range map[string]string{"without receipt": "", "with receipt": "receipt:r\n"} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				p := new(countingPublisher)
				r.coreCfg.Publisher = p
				c := r.connectRaw()
				go io.Copy(io.Discard, c.Conn)
				frames := []byte(strings.Repeat("SEND\ndestination:/queue/orders\npersistent:true\nregion:north\n"+receipt+"\npayload\x00", burst))
				checkAllocations(t, &p.published, func() { must(c.Conn.Write(frames)) })
			})
		})
	}
}

// manualQueue is a fake queue whose deliveries are made by the test. It counts settled messages.
type manualQueue struct {
	core.Queues
	core.Subscription
	sink    core.Deliveries
	settled atomic.Uint64
}

func (q *manualQueue) Subscribe(ctx context.Context, id queue.ID, c leader.Consumer, sink core.Deliveries) (_ core.Subscription, err error) {
	q.sink = sink
	q.Subscription, err = q.Queues.Subscribe(ctx, id, c, sink)
	return q, err
}

func (q *manualQueue) Settle(_ leader.Outcome, ranges []queue.Range) {
	for _, r := range ranges {
		q.settled.Add(r.Last - r.First + 1)
	}
}

func TestAllocationsOfMessageAndAck(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		q := &manualQueue{Queues: r.coreCfg.Queues}
		r.coreCfg.Queues = q
		c := r.connectRaw()
		must(io.WriteString(c.Conn, "SUBSCRIBE\nid:1\ndestination:/queue/orders\nack:client-individual\n\n\x00"))
		synctest.Wait()
		message := queue.Message{RoutingKey: "orders", Properties: []byte{0x10, 0, 2}, Body: []byte("payload")}

		// Learn the server's ack ID format from the first message.
		seq := uint64(1)
		q.sink.Deliver([]leader.Delivery{{Seq: seq, Message: message}})
		ackPrefix := "ACK\nid:" + strings.TrimSuffix(must(c.Read()).Header("ack"), "1")
		go io.Copy(io.Discard, c.Conn)

		list := make([]leader.Delivery, burst)
		var acks []byte
		checkAllocations(t, &q.settled, func() {
			acks = acks[:0]
			for i := range list {
				seq++
				list[i] = leader.Delivery{Seq: seq, Message: message}
				acks = append(strconv.AppendUint(append(acks, ackPrefix...), seq, 10), "\n\n\x00"...)
			}
			q.sink.Deliver(list)
			synctest.Wait()
			must(c.Conn.Write(acks))
		})
	})
}
