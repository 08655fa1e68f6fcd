//go:build long

package incidents

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
)

// The phases share one cluster, and the faults of nodes come last.
func TestIncidentsAreDiagnosed(t *testing.T) {
	binary, err := cluster.ClockFaultBinary()
	must(t, err)
	clocks := cluster.ClockOffsets(t.TempDir())
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	o := operator{cluster.RunForTest(ctx, t, cluster.Options{Binary: binary, Env: []string{clocks.Env()}})}

	t.Run("healthy and busy", func(t *testing.T) { healthyAndBusy(t, o) })
	t.Run("queues", func(t *testing.T) {
		stageBacklogs(t, o)
		stageLosses(t, o)
		checkLosses(t, o) // first, because doctor reports a loss for only 60 s
		checkBacklogs(t, o)
	})
	t.Run("outcomes", func(t *testing.T) { outcomes(t, o) })
	t.Run("clock skew", func(t *testing.T) { clockSkew(t, o, clocks) })
	t.Run("CPU-starved node", func(t *testing.T) { cpuStarved(t, o) })
	t.Run("killed node", func(t *testing.T) { killedNode(t, o) })
}

// A busy machine can make a node truly slow, so one healthy verdict after the observed period is enough. No run may blame a queue.
func healthyAndBusy(t *testing.T, o operator) {
	const observed = 40 * time.Second // longer than the periods after which doctor reports growth and hung consumers
	var acked []*atomic.Int64
	for i, n := range o.Nodes {
		acked = append(acked, keepBusy(t, n, o.Nodes[(i+1)%len(o.Nodes)], "busy-"+n.Name))
	}
	start, runs := time.Now(), 0
	eventually(t, func() error {
		runs++
		d, err := o.doctor(t, o.Nodes[runs%len(o.Nodes)])
		if err != nil {
			return err
		}
		for _, f := range d.Findings {
			if f.Queue != "" || f.VHost != "" {
				t.Errorf("finding on a healthy cluster: %+v", f)
			}
		}
		if d.Verdict != "healthy" || time.Since(start) < observed {
			return fmt.Errorf("after %v, doctor reports %+v", time.Since(start), d)
		}
		if slices.ContainsFunc(acked, func(n *atomic.Int64) bool { return n.Load() < 100 }) {
			return errors.New("a queue has had too little traffic to count as busy")
		}
		return nil
	})
}

func stageBacklogs(t *testing.T, o operator) {
	setup := connect(t, o.Nodes[0], "setup")
	for _, queue := range []string{"looping", "hung", "unserved"} {
		setup.declare(queue, amqp.Table{})
		must(t, setup.publish("", queue, queue+"-1"))
	}
	publisher := connect(t, o.Nodes[1], "fast-publisher")
	publisher.declare("growing", amqp.Table{})
	publisher.repeat(50*time.Millisecond, func(ctx context.Context) error {
		return publisher.PublishWithContext(ctx, "", "growing", false, false, amqp.Publishing{})
	})
	connect(t, o.Nodes[2], "slow-consumer").consume("growing", 1, 500*time.Millisecond, func(d amqp.Delivery) error { return d.Ack(false) })
	connect(t, o.Nodes[1], "failing-consumer").consume("looping", 1, 100*time.Millisecond, func(d amqp.Delivery) error { return d.Nack(false, true) })
	connect(t, o.Nodes[2], "hung-consumer").consume("hung", 1, time.Second, func(amqp.Delivery) error { return nil })
}

func checkBacklogs(t *testing.T, o operator) {
	t.Run("no consumers", func(t *testing.T) {
		wantClients(t, o.queueFinding(t, "unserved", "no_consumers", "").Consumers)
		o.awaitLocation(t, "unserved", "unserved-1", func(l location) bool { return l.State == "ready" })
	})
	t.Run("redelivery loop", func(t *testing.T) {
		wantClients(t, o.queueFinding(t, "looping", "redelivery_loop", "").Consumers, "failing-consumer")
		o.awaitLocation(t, "looping", "looping-1", func(l location) bool { return l.Requeues >= 8 })
	})
	t.Run("hung consumer", func(t *testing.T) {
		wantClients(t, o.queueFinding(t, "hung", "consumers_not_acknowledging", "").Consumers, "hung-consumer")
		o.awaitLocation(t, "hung", "hung-1", func(l location) bool {
			return l.State == "unacknowledged" && l.Consumer == "hung-consumer" && len(l.Connections) == 1 && l.Connections[0].Name == "hung-consumer"
		})
	})
	t.Run("growing queue", func(t *testing.T) {
		f := o.queueFinding(t, "growing", "queue_growing", "")
		wantClients(t, f.Publishers, "fast-publisher")
		wantClients(t, f.Consumers, "slow-consumer")
	})
}

func stageLosses(t *testing.T, o operator) {
	publisher := connect(t, o.Nodes[0], "publisher")
	for queue, args := range map[string]amqp.Table{
		"expiring": {"x-message-ttl": 100},
		"short":    {"x-max-length": 2},
		"limited":  {"x-delivery-limit": 2},
		"orphaned": {"x-dead-letter-exchange": "missing"},
		"purged":   {},
	} {
		publisher.declare(queue, args)
		must(t, publisher.publish("", queue, queue+"-1"))
	}
	must(t, publisher.publish("", "short", "short-2"))
	must(t, publisher.publish("", "short", "short-3"))
	o.awaitLocation(t, "short", "short-3", func(l location) bool { return l.State == "ready" })
	for _, queue := range []string{"purged", "short"} { // a message left in "short" would be a second incident
		_, err := publisher.QueuePurge(queue, false)
		must(t, err)
	}
	connect(t, o.Nodes[1], "retrying-consumer").consume("limited", 1, 0, func(d amqp.Delivery) error { return d.Reject(true) })
	connect(t, o.Nodes[2], "rejecting-consumer").consume("orphaned", 1, 0, func(d amqp.Delivery) error { return d.Reject(false) })

	must(t, publisher.QueueBind("purged", "order.created", "amq.direct", false, nil))
	must(t, publisher.publish("amq.direct", "order.craeted", "unroutable-1"))
	mistaken := connect(t, o.Nodes[0], "mistaken-publisher")
	mistaken.repeat(200*time.Millisecond, func(context.Context) error { return mistaken.publish("amq.direct", "order.craeted", "") })
}

func checkLosses(t *testing.T, o operator) {
	for _, loss := range []struct{ name, queue, reason string }{
		{"expired without a dead-letter exchange", "expiring", "expired"},
		{"length limit", "short", "maxlen"},
		{"delivery limit", "limited", "delivery_limit"},
	} {
		t.Run(loss.name, func(t *testing.T) {
			o.queueFinding(t, loss.queue, "messages_discarded", loss.reason)
			o.awaitRemoval(t, o.follower(t, loss.queue), loss.queue+"-1", removal{Action: "discarded", Reason: loss.reason, Queue: loss.queue})
		})
	}
	t.Run("missing dead-letter exchange", func(t *testing.T) {
		want := removal{Action: "dead_lettered", Reason: "rejected", Outcome: "no_target", Queue: "orphaned"}
		o.awaitRemoval(t, o.follower(t, "orphaned"), "orphaned-1", want)
		f := o.queueFinding(t, "orphaned", "dead_letter_target_missing", "")
		if !strings.Contains(f.Evidence[0], `exchange "missing"`) {
			t.Errorf("the evidence does not name the exchange: %q", f.Evidence)
		}
	})
	t.Run("unroutable", func(t *testing.T) {
		via := o.Nodes[1] // not the publisher's node, which has the record
		o.awaitRemoval(t, via, "unroutable-1", removal{Action: "not_routed", Reason: "unroutable"})
		eventually(t, func() error { // a publisher is named once its channel has a rate
			f := o.awaitFinding(t, via, finding{Kind: "unroutable_messages"}, func(finding) {})
			if f.VHost != "/" || !slices.Contains(f.Publishers, client{"mistaken-publisher"}) || slices.Contains(f.Publishers, client{"fast-publisher"}) {
				return fmt.Errorf("wrong virtual host or publishers: %+v", f)
			}
			return nil
		})
	})
	t.Run("purge", func(t *testing.T) {
		o.awaitRemoval(t, o.follower(t, "purged"), "purged-1", removal{Action: "discarded", Reason: "purged", Queue: "purged"})
	})
}

func clockSkew(t *testing.T, o operator, clocks cluster.ClockOffsets) {
	skewed := o.Nodes[1].Name
	must(t, clocks.Set(skewed, 30*time.Second))
	defer func() { must(t, clocks.Set(skewed, 0)) }()
	o.awaitFinding(t, o.Nodes[0], finding{Kind: "clock_skew", Node: skewed}, func(finding) {})
}

// The node runs for only a fifth of the time, as under a low CPU limit. The traffic makes it write to its disk meanwhile.
func cpuStarved(t *testing.T, o operator) {
	throttled := o.Nodes[2]
	keepBusy(t, o.Nodes[0], o.Nodes[1], "busy-during-throttling")
	ctx, stop := context.WithCancel(t.Context())
	var throttle sync.WaitGroup
	defer throttle.Wait()
	defer stop()
	throttle.Go(func() {
		for ctx.Err() == nil {
			paused := throttled.Pause()
			time.Sleep(400 * time.Millisecond)
			err := errors.Join(paused, throttled.Resume())
			if err != nil {
				t.Error(err)
				return
			}
			time.Sleep(100 * time.Millisecond)
		}
	})
	for start := time.Now(); time.Since(start) < 15*time.Second; time.Sleep(2 * time.Second) { // the diagnosis must not change later
		o.awaitFinding(t, o.Nodes[0], finding{Kind: "slow_node", Cause: "cpu", Node: throttled.Name}, func(f finding) {
			if f.Node == throttled.Name && (f.Kind == "node_down" || f.Cause == "disk" || f.Cause == "network") {
				t.Errorf("wrong diagnosis of a CPU-starved node: %+v", f)
			}
		})
	}
}

func killedNode(t *testing.T, o operator) {
	killed := o.Nodes[2]
	must(t, killed.Kill())
	blameOnlyKilled := func(f finding) {
		if f.Kind == "no_metadata_majority" || (f.Kind == "node_down" && f.Node != killed.Name) {
			t.Errorf("wrong diagnosis with two of three nodes running: %+v", f)
		}
	}
	o.awaitFinding(t, o.Nodes[0], finding{Kind: "node_down", Node: killed.Name}, blameOnlyKilled)
	o.awaitFinding(t, o.Nodes[1], finding{Kind: "no_failure_tolerance"}, blameOnlyKilled)
}

func wantClients(t *testing.T, clients []client, want ...string) {
	t.Helper()
	var names []string
	for _, c := range clients {
		names = append(names, c.Name)
	}
	if !slices.Equal(names, want) {
		t.Errorf("the finding names the clients %q, want %q", names, want)
	}
}
