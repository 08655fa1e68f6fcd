package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	silence       = 8 * time.Second // how long to check that no confirm arrives without a majority
	refusalLimit  = 5 * time.Second // without a majority, a metadata write must fail within this time
	recoveryLimit = 15 * time.Second
)

// minority kills two of three nodes. The surviving node must send no confirms, reject metadata writes with a clear error, and keep its
// consumers. It must resume service when the other nodes return.
func minority(ctx context.Context, r *run) error {
	return withCluster(ctx, r, cluster.Options{}, func(w *cluster.Warren) (err error) {
		m := &minorityRun{run: r, w: w, last: w.Nodes[0]}
		defer m.finish(&err)
		for i, queue := range []string{"led-here", "led-elsewhere"} {
			f, err := m.open(ctx, w.Nodes[i], []string{m.last.AMQP}, 0, workload.FlowConfig{Queue: queue, Rate: 100, Window: 500, Size: 128})
			if err != nil {
				return err
			}
			f.Consume(ctx, 0)
		}
		if err := m.alone(ctx); err != nil {
			return err
		}
		return m.together(ctx)
	})
}

type minorityRun struct {
	*run
	w    *cluster.Warren
	last *cluster.Node
	flows
}

// alone kills the other nodes and checks the survivor.
func (m *minorityRun) alone(ctx context.Context) error {
	if err := m.awaitConfirms(ctx, drainLimit); err != nil {
		return err
	}
	idle, _, err := workload.OpenChannel(ctx, m.last.AMQP, time.Second)
	if err != nil {
		return err
	}
	defer idle.Drop()
	if err := errors.Join(m.w.Nodes[1].Kill(), m.w.Nodes[2].Kill()); err != nil {
		return err
	}
	begin := time.Now()
	sent := []int{m.flows[0].Count().Sent, m.flows[1].Count().Sent}
	if err := errors.Join(m.metadataIsRefused(ctx), wait.Sleep(ctx, silence-time.Since(begin))); err != nil {
		return err
	}
	for i, f := range m.flows {
		n := f.Count()
		m.printf("alone for %.1f s: sent %d to %s", time.Since(begin).Seconds(), n.Sent-sent[i], f.Queue)
		if n.NewestConfirmed > sent[i] {
			return fmt.Errorf("a publish to %s was confirmed without a majority", f.Queue)
		}
	}
	if idle.IsClosed() {
		return errors.New("an idle connection to the last node was closed")
	}
	return m.checkConnected()
}

// metadataIsRefused attempts every kind of metadata write, each on its own connection. It also attempts one metadata read.
func (m *minorityRun) metadataIsRefused(ctx context.Context) error {
	writes := []struct {
		name string
		do   func(*amqp.Channel) error
	}{
		{"queue.declare", func(ch *amqp.Channel) error {
			_, err := ch.QueueDeclare("minority", true, false, false, false, nil)
			return err
		}},
		{"queue.declare exclusive", func(ch *amqp.Channel) error {
			_, err := ch.QueueDeclare("", false, true, true, false, nil)
			return err
		}},
		{"exchange.declare", func(ch *amqp.Channel) error {
			return ch.ExchangeDeclare("minority", "fanout", true, false, false, false, nil)
		}},
		{"queue.bind", func(ch *amqp.Channel) error {
			return ch.QueueBind(m.flows[0].Queue, "k", "amq.direct", false, nil)
		}},
		{"queue.delete", func(ch *amqp.Channel) error {
			_, err := ch.QueueDelete(m.flows[1].Queue, false, false, false)
			return err
		}},
	}
	if err := wait.Parallel(len(writes), func(i int) error { return m.refused(ctx, writes[i].name, writes[i].do) }); err != nil {
		return err
	}
	return onChannel(ctx, m.last.AMQP, func(ch *amqp.Channel) error {
		if err := ch.ExchangeDeclarePassive("amq.direct", "direct", true, false, false, false, nil); err != nil {
			return fmt.Errorf("a passive declare reads only, but: %w", err)
		}
		return nil
	})
}

// refused attempts one metadata write and expects a timely, clear AMQP error.
func (m *minorityRun) refused(ctx context.Context, name string, write func(*amqp.Channel) error) error {
	return onChannel(ctx, m.last.AMQP, func(ch *amqp.Channel) error {
		begin := time.Now()
		err := write(ch)
		took := time.Since(begin)
		e, isAMQP := errors.AsType[*amqp.Error](err)
		switch {
		case err == nil:
			return fmt.Errorf("%s was answered with ok, without a majority", name)
		case !isAMQP || !e.Server || e.Reason == "":
			return fmt.Errorf("%s ended with %w, not with an AMQP error of the broker", name, err)
		case took > refusalLimit+500*time.Millisecond:
			return fmt.Errorf("%s was refused after %.1f s", name, took.Seconds())
		}
		m.printf("%-24s refused after %.1f s: %d %s", name, took.Seconds(), e.Code, e.Reason)
		return nil
	})
}

// together restarts the other nodes. Traffic must resume on the same connections.
func (m *minorityRun) together(ctx context.Context) error {
	begin := time.Now()
	if err := errors.Join(m.w.Nodes[1].Start(), m.w.Nodes[2].Start()); err != nil {
		return err
	}
	err := limited(ctx, recoveryLimit, func(ctx context.Context) error {
		if err := m.awaitConfirms(ctx, recoveryLimit); err != nil {
			return err
		}
		m.printf("the others back: %.1f s until new messages were confirmed", time.Since(begin).Seconds())
		return errors.Join(declare(ctx, m.last, "minority"), m.drain(ctx, m.run, m.w))
	})
	if err != nil {
		return fmt.Errorf("after the others returned: %w", err)
	}
	return errors.Join(m.checkConnected(), limited(ctx, healthyLimit, m.w.AwaitWhole))
}
