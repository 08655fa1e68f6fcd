//go:build long

package incidents

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/testbed"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/httpcall"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	publishPeriod = 300 * time.Millisecond // nine publishers send about 30 messages per second
	declarePeriod = 3 * time.Second
	bodyBytes     = 12_000 // more than a jumbo frame holds
)

// repeat calls step in the background until stop is called or the test ends. step returns the pause before its next call.
func repeat(t *testing.T, step func() time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for pause := time.Duration(0); wait.Sleep(ctx, pause) == nil; {
			pause = step()
		}
	})
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return stop
}

// flow is a client that publishes to a queue and consumes from it. It always reconnects to the same node.
type flow struct {
	address, queue string

	mu       sync.Mutex
	confirms []time.Time
}

// traffic holds the flows of each node, one for a queue on every node.
type traffic map[int][]*flow

func startTraffic(t *testing.T) traffic {
	address := func(node int) string { return testbed.Host(node) + ":5672" }
	all := traffic{}
	for home := 1; home <= nodeCount; home++ {
		queue := fmt.Sprint("orders-", home)
		t.Run("declare "+queue, func(t *testing.T) { // the connection ends with the subtest
			connect(t, &cluster.Node{AMQP: address(home)}, "setup").declare(queue, amqp.Table{})
		})
		for node := 1; node <= nodeCount; node++ {
			f := &flow{address: address(node), queue: queue}
			all[node] = append(all[node], f)
			repeat(t, func() time.Duration {
				if err := f.run(t.Context()); t.Context().Err() == nil {
					t.Logf("the client of %s on n%d reconnects: %v", queue, node, err)
				}
				return time.Second
			})
		}
	}
	return all
}

// run uses one connection until it fails.
func (f *flow) run(ctx context.Context) error {
	var consumer sync.WaitGroup
	defer consumer.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", f.address)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { socket.Close() })
	conn, err := amqp.DialConfig("amqp://guest:guest@"+f.address, amqp.Config{Dial: func(_, _ string) (net.Conn, error) { return socket, nil }})
	if err != nil {
		return err
	}
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	deliveries, err := ch.Consume(f.queue, "", true, false, false, false, nil)
	if err := errors.Join(err, ch.Confirm(false)); err != nil {
		return err
	}
	consumer.Go(func() {
		for range deliveries {
		}
	})
	for err == nil {
		err = errors.Join(f.publish(ch), wait.Sleep(ctx, publishPeriod))
	}
	return err
}

func (f *flow) publish(ch *amqp.Channel) error {
	body := make([]byte, bodyBytes)
	rand.Read(body) // so that no compression makes it small
	confirm, err := ch.PublishWithDeferredConfirm("", f.queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body})
	if err == nil && confirm.Wait() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.confirms = append(f.confirms, time.Now())
	}
	return err
}

// keepDeclaring changes definitions through a node, as applications do. A node that cannot apply these changes cannot route messages.
func keepDeclaring(t *testing.T, node int) {
	count := 0
	repeat(t, func() time.Duration {
		count++
		ctx, cancel := context.WithTimeout(t.Context(), declarePeriod)
		defer cancel()
		url := fmt.Sprintf("http://guest:guest@%s:15672/api/exchanges/%%2F/events-%d", testbed.Host(node), count)
		if err := httpcall.JSON(ctx, http.DefaultClient, http.MethodPut, url, `{"type": "fanout"}`, nil); err != nil {
			t.Logf("declare an exchange through n%d: %v", node, err)
		}
		return declarePeriod
	})
}

// stall is the longest time without a confirm.
type stall struct {
	Longest time.Duration
	Current time.Duration // the longest one that has not ended
}

// stallSince measures the flows of the given nodes.
func (all traffic) stallSince(start time.Time, nodes ...int) (s stall) {
	for _, node := range nodes {
		for _, f := range all[node] {
			f.mu.Lock()
			last := start
			for _, at := range f.confirms {
				if at.After(last) {
					s.Longest, last = max(s.Longest, at.Sub(last)), at
				}
			}
			f.mu.Unlock()
			s.Current = max(s.Current, time.Since(last))
		}
	}
	s.Longest = max(s.Longest, s.Current)
	return s
}

// awaitConfirms waits until every flow has had a new confirm.
func (all traffic) awaitConfirms(t *testing.T) {
	t.Helper()
	start := time.Now()
	eventually(t, func() error {
		for node := range all {
			if elapsed := time.Since(start); all.stallSince(start, node).Current >= elapsed {
				return fmt.Errorf("a client of n%d gets no confirm", node)
			}
		}
		return nil
	})
}
