//go:build long

package move

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/internal/moveplan"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/httpcall"
	"github.com/warrenmq/warren/test/internal/wait"
)

// The load is a fanout to queues at their length limit. The queue group then does most of the work for each message, so the publisher
// keeps it busy on a machine of any speed.
const (
	busyQueues      = 200 // fewer than the default of queues_per_group
	busyQueueLength = 50
	busyWindow      = 2000 // unconfirmed messages
	busyAckPause    = 200 * time.Millisecond
)

// busyQueue is a queue as the HTTP API reports it.
type busyQueue struct {
	Name   string
	Group  uint64
	Move   moveplan.Status
	Ledger struct {
		Stored, Held, Removed, Acknowledged int
		Discarded                           map[string]int
	}
}

func TestAMeasuredLoadStartsAMoveAndTheLedgerStaysExact(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute) // the balancer needs 40 s
	defer cancel()
	w := cluster.RunForTest(ctx, t, cluster.Options{})
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	channel := func(n *cluster.Node) *amqp.Channel {
		conn, err := amqp.Dial("amqp://guest:guest@" + n.AMQP)
		must(err)
		context.AfterFunc(ctx, func() { conn.Close() })
		ch, err := conn.Channel()
		must(err)
		return ch
	}
	var queues []busyQueue
	list := func() error {
		queues = nil
		return httpcall.JSON(ctx, http.DefaultClient, http.MethodGet, "http://guest:guest@"+w.Nodes[0].HTTP+"/api/queues?columns=name,group,move", "", &queues)
	}

	publisher, pacer, consumers := channel(w.Nodes[0]), channel(w.Nodes[0]), channel(w.Nodes[1])
	must(errors.Join(publisher.Confirm(false), consumers.Qos(1, 0, false)))
	readers, loadEnded := map[string]*busyReader{}, make(chan struct{})
	var reading sync.WaitGroup
	defer reading.Wait()
	defer cancel()
	for i := range busyQueues {
		name := fmt.Sprint("busy-", i)
		_, err := publisher.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": "quorum", "x-max-length": busyQueueLength})
		must(errors.Join(err, publisher.QueueBind(name, "", "amq.fanout", false, nil)))
		deliveries, err := consumers.Consume(name, "", false, false, false, false, nil)
		must(err)
		r := &busyReader{}
		readers[name] = r
		reading.Go(func() { r.read(deliveries, loadEnded) })
	}
	must(list())
	packed := queues[0].Group
	for _, q := range queues {
		if q.Group != packed {
			t.Fatalf("%s is in group %d, and %s is in group %d", queues[0].Name, packed, q.Name, q.Group)
		}
	}

	load, stopLoad := context.WithCancel(ctx)
	defer stopLoad()
	var confirmed int
	published := make(chan error, 1)
	go func() {
		var err error
		confirmed, err = publishUntil(load, publisher, pacer)
		stopLoad()
		published <- err
	}()
	var moved busyQueue
	err := wait.Poll(load, 2*time.Second, func() error {
		err := list()
		for _, moved = range queues {
			if moved.Move.State == moveplan.Completed {
				return nil
			}
		}
		return errors.Join(err, errors.New("no queue has moved"))
	})
	if err == nil { // the load also reaches the queue in its new group
		err = wait.Sleep(load, 3*time.Second)
	}
	stopLoad()
	must(errors.Join(err, <-published))
	close(loadEnded)
	t.Logf("%s moved from group %d to %d, because %s; %d messages were confirmed", moved.Name, packed, moved.Group, moved.Move.Reason, confirmed)
	if moved.Group == packed || !strings.Contains(moved.Move.Reason, " stays ") {
		t.Errorf("the move is not the balancer's: %+v", moved)
	}

	for name, r := range readers {
		var q busyQueue
		must(wait.Poll(ctx, 100*time.Millisecond, func() error {
			q = busyQueue{}
			err := httpcall.JSON(ctx, http.DefaultClient, http.MethodGet, "http://guest:guest@"+w.Nodes[2].HTTP+"/api/queues/%2F/"+name+"?columns=ledger", "", &q)
			if err == nil && (q.Ledger.Stored < confirmed || q.Ledger.Held > 0) {
				err = fmt.Errorf("%s has the ledger %+v after %d confirms", name, q.Ledger, confirmed)
			}
			return err
		}))
		received, err := r.check(confirmed)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if l := q.Ledger; l.Stored != confirmed || l.Removed != confirmed || l.Acknowledged != received || l.Discarded["maxlen"] != confirmed-received {
			t.Errorf("%s has the ledger %+v, but %d messages were confirmed and %d were received", name, l, confirmed, received)
		}
	}
}

// publishUntil publishes the numbers from 1 until ctx ends. It returns the last one, once all are confirmed.
//
// A confirm does not wait for the leader to drop the oldest message, but a queue's length does. Reading it through pacer keeps the group
// busy without an ever growing backlog.
func publishUntil(ctx context.Context, ch, pacer *amqp.Channel) (last int, _ error) {
	var pending []*amqp.DeferredConfirmation
	for ctx.Err() == nil || len(pending) > 0 {
		if ctx.Err() != nil || len(pending) == busyWindow {
			if !pending[0].Wait() {
				return 0, fmt.Errorf("message %d was not confirmed", pending[0].DeliveryTag)
			}
			pending = pending[1:]
			continue
		}
		if last++; last%(busyWindow/2) == 0 {
			if _, err := pacer.QueueDeclarePassive(fmt.Sprint("busy-", last/busyWindow%busyQueues), true, false, false, false, nil); err != nil {
				return 0, err
			}
		}
		confirm, err := ch.PublishWithDeferredConfirm("amq.fanout", "", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(strconv.Itoa(last))})
		if err != nil {
			return 0, err
		}
		pending = append(pending, confirm)
	}
	return last, nil
}

// busyReader is a queue's consumer, which is slow until the load ends.
type busyReader struct {
	mu       sync.Mutex
	received []int
	err      error
}

func (r *busyReader) read(deliveries <-chan amqp.Delivery, loadEnded <-chan struct{}) {
	for d := range deliveries {
		select {
		case <-time.After(busyAckPause):
		case <-loadEnded:
		}
		number, err := strconv.Atoi(string(d.Body))
		r.mu.Lock()
		if n := len(r.received); d.Redelivered || (n > 0 && number <= r.received[n-1]) {
			err = errors.Join(err, fmt.Errorf("message %d is repeated or out of order; its redelivered flag is %t", number, d.Redelivered))
		}
		r.received, r.err = append(r.received, number), errors.Join(r.err, err, d.Ack(false))
		r.mu.Unlock()
	}
}

// check returns the number of deliveries. They must end with the newest messages, which the length limit keeps.
func (r *busyReader) check(last int) (received int, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := len(r.received)
	if n < busyQueueLength || r.received[n-1] != last || r.received[n-busyQueueLength] != last-busyQueueLength+1 {
		return n, errors.Join(r.err, fmt.Errorf("the deliveries end with %v, want the %d messages up to %d", r.received[max(n-busyQueueLength, 0):], busyQueueLength, last))
	}
	return n, r.err
}
