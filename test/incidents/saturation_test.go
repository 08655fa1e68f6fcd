//go:build long

package incidents

import (
	"context"
	"flag"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

var saturation = flag.Duration("saturation", time.Minute, "how long TestSaturationCausesNoElection keeps up its load")

// A cluster that is merely busy must not mistake any of its nodes or links for a broken one.
func TestSaturationCausesNoElection(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), *saturation+2*patience)
	defer cancel()
	w := cluster.RunForTest(ctx, t, cluster.Options{})
	before := terms(t, w)
	var delivered atomic.Int64
	for _, home := range w.Nodes {
		setup := connect(t, home, "setup")
		for i, via := range w.Nodes {
			queue := home.Name + "-via-" + via.Name
			setup.declare(queue, amqp.Table{})
			saturate(t, via, queue, []int{100, 1000, bodyBytes}[i], &delivered)
		}
	}
	must(t, wait.Sleep(ctx, *saturation))
	var elections uint64
	after := terms(t, w)
	for group, term := range before {
		elections += after[group] - term
	}
	t.Logf("%d elections in %s, at %.0f messages per second", elections, *saturation, float64(delivered.Load())/saturation.Seconds())
	if elections > 0 || delivered.Load() == 0 {
		t.Errorf("want deliveries and no election; the terms were %v, and are %v", before, after)
	}
}

// terms returns the highest Raft term of each group.
func terms(t *testing.T, w *cluster.Warren) map[string]uint64 {
	highest := map[string]uint64{}
	for _, n := range w.Nodes {
		s, err := n.Status(t.Context())
		must(t, err)
		highest["meta"] = max(highest["meta"], s.Meta.Term)
		for _, g := range s.Groups {
			id := fmt.Sprint(g.ID)
			highest[id] = max(highest[id], g.Term)
		}
	}
	return highest
}

// saturate keeps 1,000 messages in flight between a publisher and a consumer.
func saturate(t *testing.T, via *cluster.Node, queue string, size int, delivered *atomic.Int64) {
	inFlight := make(chan struct{}, 1000)
	publisher, message := connect(t, via, queue+"-publisher"), amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, size)}
	publisher.repeat(0, func(ctx context.Context) error {
		select {
		case inFlight <- struct{}{}:
			return publisher.PublishWithContext(ctx, "", queue, false, false, message)
		case <-ctx.Done():
			return nil
		}
	})
	connect(t, via, queue+"-consumer").consume(queue, cap(inFlight), 0, func(d amqp.Delivery) error {
		select {
		case <-inFlight:
		default: // a duplicate after a leader change
		}
		delivered.Add(1)
		return d.Ack(false)
	})
}
