package overload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	neighborVHost = "neighbor"
	neighborPause = 20 * time.Millisecond
	// Latency limits for neighbors (well-behaved clients), measured from the publish to the confirm and delivery.
	neighborMedian = 500 * time.Millisecond
	neighborWorst  = 5 * time.Second
)

// startNeighbors starts one well-behaved client per node, in a separate virtual host. The returned function stops the clients. It reports
// an error if a client was disconnected or exceeded the latency limits.
func (t *testbed) startNeighbors(ctx context.Context) (stop func() error, err error) {
	err = errors.Join(
		t.api(ctx, http.MethodPut, "/vhosts/"+neighborVHost, "{}", nil),
		t.api(ctx, http.MethodPut, "/permissions/"+neighborVHost+"/guest", `{"configure":".*","write":".*","read":".*"}`, nil))
	for _, n := range t.nodes { // declare the queues for awaitNormalService now, before the virtual host is full
		err = errors.Join(err, declareQueue(ctx, n, "probe-"+n.Name, "probe"))
	}
	if err != nil {
		return nil, err
	}
	running, cancel := context.WithCancel(ctx)
	times, done := make([][]time.Duration, len(t.nodes)), make(chan error, 1)
	go func() {
		done <- parallel(ctx, len(t.nodes), func(ctx context.Context, i int) error {
			return withChannel(ctx, t.nodes[i], neighborVHost, func(ch *amqp.Channel) error {
				return roundTrips(ch, t.nodes[i].Name, 1<<10, func(took time.Duration) bool {
					times[i] = append(times[i], took)
					return wait.Sleep(running, neighborPause) == nil
				})
			})
		})
	}()
	return func() error {
		cancel()
		if err := <-done; err != nil {
			return fmt.Errorf("client of another virtual host: %w", err)
		}
		var median, worst time.Duration
		for _, list := range times {
			slices.Sort(list)
			median, worst = max(median, list[len(list)/2]), max(worst, list[len(list)-1])
		}
		t.printf("  round trips in another virtual host: median %d ms, worst %d ms", median.Milliseconds(), worst.Milliseconds())
		if median > neighborMedian || worst > neighborWorst {
			return fmt.Errorf("a client of another virtual host exceeded a median of %v or a maximum of %v", neighborMedian, neighborWorst)
		}
		return nil
	}, nil
}

// roundTrips declares a queue, and then publishes and consumes one message at a time. It stops when again() returns false.
func roundTrips(ch *amqp.Channel, queue string, size int, again func(took time.Duration) bool) error {
	began := time.Now()
	if _, err := ch.QueueDeclare(queue, true, false, false, false, nil); err != nil {
		return err
	}
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	for number := 0; ; number++ {
		sent := body(number, size)
		if err := publishConfirmed(ch, "", queue, 1, func(int) []byte { return sent }); err != nil {
			return err
		}
		d := <-deliveries
		for d.Redelivered && !bytes.Equal(d.Body, sent) { // a leader change can cause a redelivery of an earlier message
			d = <-deliveries
		}
		if !bytes.Equal(d.Body, sent) {
			return fmt.Errorf("message %d of %s was not delivered", number, queue)
		}
		if err := d.Ack(true); err != nil || !again(time.Since(began)) {
			return err
		}
		began = time.Now()
	}
}

// awaitNormalService waits up to recoveryLimit for the cluster to recover. New clients must be able to publish and consume a large message
// on every node, in both virtual hosts. No request may still be waiting for memory.
func (t *testbed) awaitNormalService(ctx context.Context) error {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, recoveryLimit)
	defer cancel()
	vhosts := []string{"/", neighborVHost}
	err := parallel(ctx, len(t.nodes)*len(vhosts), func(ctx context.Context, i int) error {
		n := t.nodes[i/len(vhosts)]
		return withChannel(ctx, n, vhosts[i%len(vhosts)], func(ch *amqp.Channel) error {
			return roundTrips(ch, "probe-"+n.Name, largeBody, func(time.Duration) bool { return false })
		})
	})
	if err == nil {
		err = wait.Poll(ctx, pollPeriod, func() error {
			now, err := t.scrape(ctx)
			for use, waiting := range now["budget_waiting"] {
				if waiting > 0 {
					return fmt.Errorf("%.0f requests wait for %s memory", waiting, use)
				}
			}
			return errors.Join(err, t.api(ctx, http.MethodGet, "/health/checks/alarms", "", nil))
		})
	}
	if err != nil {
		return fmt.Errorf("service is not normal %.1f s after the load: %w", time.Since(began).Seconds(), err)
	}
	t.printf("  service was normal %.1f s after the load", time.Since(began).Seconds())
	return nil
}
