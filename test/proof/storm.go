package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/test/cluster"
)

const (
	// pacedRequests is how many requests run at a time while the peak rate is measured.
	pacedRequests = 384
	// stormFactor is how many times faster than the peak rate the requests of a storm arrive.
	stormFactor = 10
	// stormTarget is the share of the peak rate that must complete in a storm.
	stormTarget = 0.8
)

// storm measures admission control when connections and declarations arrive faster than the cluster can serve them.
//
// The clients share the machine with the nodes, so run it on an otherwise idle machine. The output shows the CPU time per request of
// both. With -short, it uses a fifth of the clients and does not check the rates.
func storm(ctx context.Context, r *run) error {
	phases := map[string]func() error{
		"connects": func() error { return compareWithPeak(ctx, r, "connects", newDeviceDialer().prepareConnect) },
		"declares": func() error { return compareWithPeak(ctx, r, "declares", prepareDeclare) },
		"devices":  func() error { return connectDevices(ctx, r) },
	}
	all := []string{"connects", "declares", "devices"}
	selected := r.phases
	if len(selected) == 0 {
		selected = all
	}
	var err error
	for _, name := range selected {
		if !slices.Contains(all, name) {
			return fmt.Errorf("no phase is named %q; the phases are %v", name, all)
		}
		err = errors.Join(err, phases[name]())
	}
	return err
}

// prepareRequest sets up client number i, and returns the request to measure. The client's socket stays open until ctx ends.
type prepareRequest func(ctx context.Context, n *cluster.Node, i int) (request func() error, err error)

func (d deviceDialer) prepareConnect(ctx context.Context, n *cluster.Node, i int) (func() error, error) {
	return func() error { return d.connect(ctx, n.MQTT, i) }, nil
}

func prepareDeclare(ctx context.Context, n *cluster.Node, i int) (func() error, error) {
	c, err := rawDial(ctx, n.AMQP)
	if err != nil {
		return nil, err
	}
	closeWhenDone(ctx, c)
	request := func() error {
		_, err := c.Write(wire.AppendMethodFrame(nil, 1, &wire.QueueDeclare{Queue: fmt.Sprint("storm-", i), Durable: true}))
		if err != nil {
			return err
		}
		return c.await(&wire.QueueDeclareOk{})
	}
	return request, errors.Join(c.open(), c.SetDeadline(time.Time{}))
}

func closeWhenDone(ctx context.Context, c net.Conn) { context.AfterFunc(ctx, func() { c.Close() }) }

// compareWithPeak compares the rate of a storm with the peak rate, at which paced requests complete. Half of the paced requests run before
// the storm and half after it. A steady change in the machine's speed, or in the size of the metadata, thus affects both rates alike.
func compareWithPeak(ctx context.Context, r *run, what string, prepare prepareRequest) error {
	return withoutElections(ctx, r, nil, func(ctx context.Context, w *cluster.Warren) error {
		rounds, count := loadRounds{cluster: w, prepare: prepare}, r.size(15_000, 3000, 500)
		before, err := rounds.run(ctx, count/2, pacedRequests, 0)
		if err != nil {
			return fmt.Errorf("paced %s before the storm: %w", what, err)
		}
		during, err := rounds.run(ctx, count, 0, time.Duration(float64(time.Second)/(stormFactor*before.rate())))
		if err != nil {
			return fmt.Errorf("storm of %s: %w", what, err)
		}
		after, err := rounds.run(ctx, count/2, pacedRequests, 0)
		if err != nil {
			return fmt.Errorf("paced %s after the storm: %w", what, err)
		}
		peak := float64(count) / (before.elapsed + after.elapsed).Seconds()
		r.printf("%s: %.0f/s when paced, %.0f/s (%.0f%%) in a storm", what, peak, during.rate(), 100*during.rate()/peak)
		r.printf("  paced: %v\n  storm: %v\n  paced: %v", before, during, after)
		r.printf("  the storm arrived within %.2f s, and %d requests completed in that time", during.arrival.Seconds(), during.completedEarly)
		if during.rate() < stormTarget*peak && !r.short { // the short form is too brief to compare rates
			return fmt.Errorf("a storm of %s completed at less than %.0f%% of the peak rate", what, 100*stormTarget)
		}
		return nil
	})
}

// sendAll starts count requests, one per interval and at most concurrency at a time, and waits for them. Zero disables either limit.
func sendAll(count, concurrency int, interval time.Duration, request func(i int) error) error {
	var running sync.WaitGroup
	errs, slots, began := make([]error, count), make(chan struct{}, cmp.Or(concurrency, count)), time.Now()
	for i := range count {
		time.Sleep(time.Until(began.Add(time.Duration(i) * interval)))
		slots <- struct{}{}
		running.Go(func() {
			errs[i] = request(i)
			<-slots
		})
	}
	running.Wait()
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	if len(errs) > 0 {
		return fmt.Errorf("%d of %d requests failed, the first with: %w", len(errs), count, errs[0])
	}
	return nil
}

// withoutElections runs a load on a new cluster, and fails if any Raft group holds an election meanwhile.
func withoutElections(ctx context.Context, r *run, env []string, load func(context.Context, *cluster.Warren) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return withCluster(ctx, r, cluster.Options{Protocols: true, Env: env}, func(w *cluster.Warren) error {
		if err := limited(ctx, time.Minute, w.AwaitHome); err != nil {
			return err
		}
		before, err := sumOfTerms(ctx, w.Nodes[0])
		if err != nil {
			return err
		}
		if err := load(ctx, w); err != nil {
			return err
		}
		after, err := sumOfTerms(ctx, w.Nodes[0])
		if err == nil && after != before {
			return fmt.Errorf("the load caused %d elections", after-before)
		}
		return err
	})
}

func sumOfTerms(ctx context.Context, n *cluster.Node) (uint64, error) {
	status, err := n.Status(ctx)
	sum := status.Meta.Term
	for _, g := range status.Groups {
		sum += g.Term
	}
	return sum, err
}
