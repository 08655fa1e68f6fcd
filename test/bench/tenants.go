//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	tenantRate   = 500 // publish rate of the measured tenant, in messages per second
	tenantPhases = 4   // the measured tenant runs this many times with a flooding tenant, and as often without one

	floodRate        = 200       // messages per second
	floodBytes       = 128 * kib // the flooding tenant's storage quota; small enough to be reached quickly even when throttled
	floodConnections = 2
	// floodQueues is the flooding tenant's queue count: twice the groups led by one node, so some share the measured queue's group.
	floodQueues = 8
	// The measurement begins once the quota has throttled the flooding tenant for holdInterval. holdLimit is the timeout for that wait.
	holdInterval = 500 * time.Millisecond
	holdLimit    = 30 * time.Second
)

// quota is a limit of the flooding virtual host.
type quota struct {
	name    string
	value   int
	rate    float64 // messages per second still admitted after the quota is reached
	minimum int64   // minimum number of confirms needed to reach the quota
}

var (
	rateQuota    = quota{name: "max-publish-rate", value: floodRate, rate: floodRate, minimum: 1}
	storageQuota = quota{name: "max-stored-bytes", value: floodBytes, minimum: floodBytes / kib}
)

// measure measures one tenant in alternating phases: alone, and while another tenant floods the broker and is limited by q.
func (q quota) measure(ctx context.Context, s *session, w Workload, r *Result) error {
	t := w.topology()
	if err := s.declare(ctx, t); err != nil {
		return err
	}
	var baseline Result
	var alone, flooded histogram
	err := withLoad(ctx, s, w, t, func(ctx context.Context, l *load) error {
		phase := func(total *Result, latency *histogram) error {
			var r Result
			if err := s.measureLoad(ctx, l, w.Measure, math.MaxInt, &r); err != nil {
				return err
			}
			total.add(r)
			latency.merge(l.latency())
			total.P50, total.P99 = latency.quantile(0.5), latency.quantile(0.99)
			return nil
		}
		if err := errors.Join(l.publish(ctx, w.Warm, math.MaxInt), l.drain(ctx)); err != nil {
			return fmt.Errorf("warm-up: %w", err)
		}
		for i := range tenantPhases {
			if err := errors.Join(isolate(ctx, s), phase(&baseline, &alone)); err != nil {
				return fmt.Errorf("baseline: %w", err)
			}
			vhost := fmt.Sprint(w.Name, "-flood-", i)
			if err := q.withFlood(ctx, s.Processes().Nodes[t.Leader(0)], vhost, func() error { return phase(r, &flooded) }); err != nil {
				return err
			}
		}
		return s.checkLeaders(ctx, t)
	})
	if err != nil {
		return err
	}
	r.Baseline = &baseline
	return s.delete(ctx, t)
}

// withFlood floods a new virtual host with publishes, and calls do() while the quota throttles them. It ends the flood by deleting the
// virtual host. Closing the clients is not enough, because the broker would keep reading the messages buffered in their sockets.
func (q quota) withFlood(ctx context.Context, n *cluster.Node, vhost string, do func() error) (err error) {
	for _, put := range [][2]string{
		{"/vhosts/" + vhost, "{}"},
		{"/permissions/" + vhost + "/guest", `{"configure":".*","write":".*","read":".*"}`},
		{"/vhost-limits/" + vhost + "/" + q.name, fmt.Sprintf(`{"value":%d}`, q.value)},
	} {
		if err := callAPI(ctx, n, http.MethodPut, put[0], put[1], nil); err != nil {
			return err
		}
	}
	f := &flood{failed: make(chan error, floodConnections)}
	defer func() {
		f.stop()
		err = errors.Join(err, callAPI(ctx, n, http.MethodDelete, "/vhosts/"+vhost, "", nil))
	}()
	if err := f.start(n.AMQP, vhost); err != nil {
		return fmt.Errorf("start the flood: %w", err)
	}
	for deadline := time.Now().Add(holdLimit); ; {
		err := f.checkHeld(q, func() error { return wait.Sleep(ctx, holdInterval) })
		if err == nil {
			return f.checkHeld(q, do)
		}
		if !errors.Is(err, errNotHeld) || time.Now().After(deadline) {
			return err
		}
	}
}

var errNotHeld = errors.New("the quota is not in effect")

// flood is a tenant that has no consumers and publishes without waiting for confirms.
type flood struct {
	sockets    []net.Conn
	publishers sync.WaitGroup
	failed     chan error
	confirmed  atomic.Int64
}

func (f *flood) start(addr, vhost string) error {
	var channels []*amqp.Channel
	for range floodConnections {
		socket, err := net.Dial("tcp", addr)
		if err != nil {
			return err
		}
		f.sockets = append(f.sockets, socket)
		login := &amqp.PlainAuth{Username: "guest", Password: "guest"}
		conn, err := amqp.Open(socket, amqp.Config{SASL: []amqp.Authentication{login}, Vhost: vhost, Heartbeat: Heartbeat, Locale: "en_US"})
		if err != nil {
			return err
		}
		ch, err := conn.Channel()
		if err != nil {
			return err
		}
		if err := ch.Confirm(false); err != nil {
			return err
		}
		go forwardConfirms(ch.NotifyPublish(make(chan amqp.Confirmation, saturatedWindow)), func(refusal error) {
			if refusal == nil {
				f.confirmed.Add(1)
			}
		})
		channels = append(channels, ch)
	}
	for i := range floodQueues {
		if _, err := channels[0].QueueDeclare(strconv.Itoa(i), true, false, false, false, amqp.Table{"x-queue-type": "quorum"}); err != nil {
			return err
		}
	}
	m := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, kib)}
	for _, ch := range channels {
		f.publishers.Go(func() {
			var err error
			for i := 0; err == nil; i++ {
				err = ch.Publish("", strconv.Itoa(i%floodQueues), false, false, m)
			}
			f.failed <- err
		})
	}
	return nil
}

// stop closes the sockets directly, because a throttled connection cannot complete the closing handshake.
func (f *flood) stop() {
	for _, socket := range f.sockets {
		socket.Close() // fails only if the client library has already closed the socket
	}
	f.publishers.Wait()
}

// checkHeld calls do, and verifies that the flooding tenant kept publishing during the call and was throttled by its quota.
func (f *flood) checkHeld(q quota, do func() error) error {
	before, start := f.confirmed.Load(), time.Now()
	if err := do(); err != nil {
		return err
	}
	admitted, elapsed := f.confirmed.Load()-before, time.Since(start)
	const burst = 2 * time.Second // the flood may exceed its quota by 2 seconds' worth of messages
	switch {
	case len(f.failed) > 0:
		return fmt.Errorf("the flood ended: %w", <-f.failed)
	case float64(admitted) > q.rate*(elapsed+burst).Seconds():
		return fmt.Errorf("%w: with %s = %d, the flood got %d confirms in %.1f s", errNotHeld, q.name, q.value, admitted, elapsed.Seconds())
	case before+admitted < q.minimum:
		return fmt.Errorf("%w: the flood stalled after %d confirms, before it reached %s = %d", errNotHeld, before+admitted, q.name, q.value)
	}
	return nil
}
