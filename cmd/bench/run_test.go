package bench

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/broker/topology"
)

func TestEveryMessageIsConfirmedAndConsumed(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"defaults":                 func(*Config) {},
		"synchronous":              func(c *Config) { c.ConfirmWindow, c.Prefetch = 1, 1 },
		"without confirms":         func(c *Config) { c.ConfirmWindow = 0 },
		"automatic acks":           func(c *Config) { c.AutoAck = true },
		"acks above the prefetch":  func(c *Config) { c.AckEvery, c.Prefetch = 20, 7 },
		"more queues than clients": func(c *Config) { c.Queues, c.QueueType = 5, "transient" },
		"several body frames":      func(c *Config) { c.SizeBytes = frameMaxWanted + 1 },
		"two nodes":                func(c *Config) { c.Queues, c.URLs = 2, []string{"amqp://node1", "amqp://node2"} },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(f *fixture) {
				f.cfg.Publishers, f.cfg.Consumers, f.cfg.Count = 2, 3, 25
				change(&f.cfg)
				f.execute()
				f.wantOutcome("completed", "")
				f.wantMessages(Messages{Sent: 50, Confirmed: 50 * int64(min(f.cfg.ConfirmWindow, 1)), Consumed: 50})
				if got := f.result.EndToEndLatency.Samples; got != 50 || len(f.result.Warnings) > 0 {
					f.Errorf("%d end-to-end samples, warnings %q", got, f.result.Warnings)
				}
				f.wantQueuesDeleted()
			})
		})
	}
}

// This test uses a real socket, TLS and the platform's timer.
func TestRunOverTLS(t *testing.T) {
	ca := tlstest.NewCA(t)
	listener := amqptest.NewConfig(coretest.New(t))
	listener.TLS = &tls.Config{Certificates: []tls.Certificate{ca.Sign(t, "localhost")}}
	var err error
	if listener.TLSListen, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	amqptest.Serve(t, listener)
	cfg := DefaultConfig()
	cfg.URLs, cfg.Count, cfg.Duration, cfg.Rate, cfg.Timeout = []string{"amqps://" + listener.TLSListen.Addr().String()}, 10, 0, 1000, time.Minute

	cfg.TLS = &tls.Config{RootCAs: tlstest.NewCA(t).Roots(), ServerName: "localhost"}
	if _, err := Run(t.Context(), cfg, io.Discard); err == nil || !strings.Contains(err.Error(), "--cacert") {
		t.Errorf("with an untrusted certificate: %v", err)
	}
	cfg.TLS.RootCAs = ca.Roots()
	if result, err := Run(t.Context(), cfg, io.Discard); err != nil || result.Messages != (Messages{Sent: 10, Confirmed: 10, Consumed: 10}) {
		t.Errorf("got %+v, %v", result, err)
	}
}

func TestWarmupIsNotMeasured(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.cfg.Publishers, f.cfg.Rate, f.cfg.Warmup, f.cfg.Duration = 2, 50, 2*time.Second, 3*time.Second
		f.stall(500*time.Millisecond, time.Second)
		f.execute()
		f.wantOutcome("completed", "")
		f.wantMessages(Messages{Sent: 500, Confirmed: 500, Consumed: 500})
		if r := f.result; r.Rates != (Rates{100, 100, 100}) || r.MeasuredSeconds != 3 || r.ConfirmLatency.Samples != 300 || r.ConfirmLatency.Max != 0 {
			f.Errorf("got %+v with confirm latency %+v", r, r.ConfirmLatency)
		}
		if log := f.log.String(); strings.Count(log, "(warm-up)") != 2 || !strings.Contains(log, "   4s  sent ") {
			f.Errorf("progress:\n%s", log)
		}
	})
}

// stall makes the broker stop reading and answering for a while.
func (f *fixture) stall(at, duration time.Duration) {
	f.after(at, func() { f.network.Pause("node1") })
	f.after(at+duration, func() { f.network.Resume("node1") })
}

// A synchronous publisher has only one message in flight during a stall. The latencies must also include the other 399
// messages that were scheduled during the stall.
func TestLatencyIncludesTheTimeSpentWaitingToSendDuringAStall(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.cfg.Rate, f.cfg.ConfirmWindow = 100, 1
		f.stall(3005*time.Millisecond, 4*time.Second)
		f.execute()
		f.wantOutcome("completed", "")
		f.wantMessages(Messages{Sent: 1000, Confirmed: 1000, Consumed: 1000})
		for name, l := range map[string]*Latency{"send": f.result.SendDelay, "confirm": f.result.ConfirmLatency, "end-to-end": f.result.EndToEndLatency} {
			f.wantNear(name+" p75", l.P75, 1500)
			f.wantNear(name+" p95", l.P95, 3500)
			f.wantNear(name+" max", l.Max, 4000)
		}
	})
}

func TestInterruptedRunCountsUnfinishedMessages(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.cfg.Rate, f.cfg.ConfirmWindow, f.cfg.Duration = 100, 10, time.Minute
		start := time.Now().Add(pollInterval) // publishing starts after one poll, once the consumer has subscribed
		f.broker.OnPublish = func(ctx context.Context, _ *queue.Message) error {
			if time.Since(start) > 5995*time.Millisecond {
				<-ctx.Done()
			}
			return ctx.Err()
		}
		f.after(10*time.Second, f.cancel)
		f.execute()
		f.wantOutcome("interrupted", "interrupted")
		if m := f.result.Messages; !errors.Is(f.err, ErrInterrupted) || m.Unconfirmed != 10 || m.Undelivered != 10 || m.Unsent < 385 {
			f.Errorf("got %+v, %v", m, f.err)
		}
		for name, l := range map[string]*Latency{"confirm": f.result.ConfirmLatency, "end-to-end": f.result.EndToEndLatency} {
			f.wantNear(name+" samples", float64(l.Samples), 1000)
			f.wantNear(name+" p95", l.P95, 3450)
			f.wantNear(name+" max", l.Max, 3950)
		}
		f.wantWarning("lower bounds")
		f.wantQueuesDeleted()
	})
}

func TestAnUnreachableRateIsReported(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.cfg.Rate, f.cfg.ConfirmWindow = 1_000_000, 1
		f.network.Latency("node1", "client", 100*time.Millisecond)
		f.execute()
		f.wantOutcome("completed", "")
		if m := f.result.Messages; m.Sent+m.Unsent != 10_000_000 || f.result.ConfirmLatency.Samples != 10_000_000 {
			f.Errorf("got %+v and %+v", m, f.result.ConfirmLatency)
		}
		f.wantNear("confirm rate", f.result.Rates.Confirmed, 10)
		f.wantNear("confirm p50", f.result.ConfirmLatency.P50, 5300)
		f.wantWarning("due but never sent")
	})
}

func TestLatencyIsMeasuredFromSendWhenRateIsUnlimited(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.cfg.ConfirmWindow, f.cfg.Count, f.cfg.Duration = 4, 40, 0
		f.network.Latency("node1", "client", 20*time.Millisecond)
		f.execute()
		f.wantOutcome("completed", "")
		f.wantNear("confirm rate", f.result.Rates.Confirmed, 200)
		f.wantNear("confirm max", f.result.ConfirmLatency.Max, 20)
	})
}

func TestRunWithoutATimeLimitCompletesNormallyWhenInterrupted(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.cfg.Rate, f.cfg.Duration = 0.01, 0 // only heartbeats keep the connections open
		f.after(150*time.Second, f.cancel)
		f.execute()
		f.wantOutcome("completed", "")
		f.wantMessages(Messages{Sent: 2, Confirmed: 2, Consumed: 2})
		f.wantQueuesDeleted()
	})
}

func TestEndToEndLatencyIsNotMeasuredForSmallMessages(t *testing.T) {
	for _, size := range []int{0, stampBytes - 1} {
		simulate(t, func(f *fixture) {
			f.cfg.SizeBytes, f.cfg.Count = size, 5
			f.execute()
			f.wantOutcome("completed", "")
			f.wantMessages(Messages{Sent: 5, Confirmed: 5, Consumed: 5})
			f.wantWarning("at least 12 bytes")
			if f.result.EndToEndLatency != nil {
				f.Errorf("got %+v", f.result.EndToEndLatency)
			}
		})
	}
}

// existingQueue creates a queue that belongs to another application.
func (f *fixture) existingQueue(name string, messages int) {
	f.Helper()
	if _, err := f.broker.Apply(f.ctx, topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: name, Durable: true}}); err != nil {
		f.Fatal(err)
	}
	for range messages {
		f.broker.Put("/", name, "a message from another application")
	}
}

func (f *fixture) wantReady(name string, want uint64) {
	f.Helper()
	q := f.broker.Queue("/", name)
	if q == nil {
		f.Fatalf("queue %s does not exist", name)
	}
	if got, _, err := f.broker.Counts(f.ctx, q.ID); got != want || err != nil {
		f.Errorf("queue %s has %d messages (%v), want %d", name, got, err, want)
	}
}

func TestOnlyQueuesCreatedByTheRunAreDeleted(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.existingQueue("named", 3)
		f.existingQueue("warren-bench-other-1", 3)
		f.cfg.Queues, f.cfg.QueueNames, f.cfg.Count = 0, []string{"new", "named"}, 10
		f.execute()
		f.wantOutcome("completed", "")
		f.wantMessages(Messages{Sent: 10, Confirmed: 10, Consumed: 13})
		f.wantWarning("3 consumed messages were not published by this run")
		f.wantWarning("The queue type setting does not apply to the queues that already existed")
		f.wantWarning("Existing queues held 3 messages at the start")
		f.wantReady("named", 0)
		f.wantReady("warren-bench-other-1", 3)
		if f.broker.Queue("/", "new") != nil {
			f.Error("the created queue still exists")
		}
	})
}

func TestPublishOnlyRunCanLeaveItsMessagesInTheQueue(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.cfg.Consumers, f.cfg.ConfirmWindow, f.cfg.Count, f.cfg.KeepQueues = 0, 0, 10, true
		f.execute()
		f.wantOutcome("completed", "")
		f.wantReady(f.result.RemainingQueues[0], 10)
	})
}

func TestConsumeOnlyRunStopsAtExactlyTheRequestedMessageCount(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.existingQueue("named", 100)
		f.cfg.Queues, f.cfg.QueueNames = 0, []string{"named"}
		f.cfg.Publishers, f.cfg.Consumers, f.cfg.Count, f.cfg.Prefetch, f.cfg.AckEvery = 0, 3, 37, 10, 4
		f.execute()
		f.wantOutcome("completed", "")
		f.wantMessages(Messages{Consumed: 37})
		f.wantReady("named", 63)
	})
}
