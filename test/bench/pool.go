//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/test/bench/cloud"
)

// subject is a running cluster that can be measured: a broker's session, or the floor.
type subject interface {
	// sample measures a workload. After an error, the subject must be closed.
	sample(ctx context.Context, broker string, w Workload) (Result, error)
	cpu() (time.Duration, error)
	close() error
}

// errPoolBroken ends a run, because the next sample would fail too. A node of an idle cluster may have exited.
var errPoolBroken = errors.New("cannot prepare the clusters for a sample")

// pool holds the clusters of one stage. They all keep running while one of them is measured.
type pool struct {
	setup    Setup
	progress io.Writer
	profile  *cloud.Profile     // nil except in the Cloud setup
	running  map[string]subject // by clusterID
}

func openPool(setup Setup, progress io.Writer) (p *pool, err error) {
	p = &pool{setup: setup, progress: progress, running: map[string]subject{}}
	if setup == Cloud {
		p.profile, err = cloud.Open()
	}
	return p, err
}

// clusterID names the cluster that a broker runs on. Classic and quorum queues share one, and so do Warren's queues with one and three
// replicas.
func clusterID(broker string) string {
	switch broker {
	case IDClassic:
		return IDRabbitMQ
	case IDOneReplica:
		return IDWarren
	}
	return broker
}

// start starts a broker's cluster, unless it is running.
func (p *pool) start(ctx context.Context, b Broker) (err error) {
	if p.of(b) != nil {
		return nil
	}
	var s subject
	began, setup := time.Now(), p.setup
	if b.ID == IDSevenNodes {
		setup = sevenNodes
	}
	if b.ID == IDFloor {
		s, err = startFloor()
	} else {
		s, err = startSession(ctx, b, setup, p.profile)
	}
	if err != nil {
		return err
	}
	p.running[clusterID(b.ID)] = s
	fmt.Fprintf(p.progress, "cluster %s (%s) started in %.1f s\n", clusterID(b.ID), setup, time.Since(began).Seconds())
	return nil
}

func (p *pool) of(b Broker) subject { return p.running[clusterID(b.ID)] }

// stop stops a broker's cluster, if it is running.
func (p *pool) stop(b Broker) error {
	s := p.of(b)
	if s == nil {
		return nil
	}
	delete(p.running, clusterID(b.ID))
	return s.close()
}

func (p *pool) close() (err error) {
	for _, s := range p.running {
		err = errors.Join(err, s.close())
	}
	if p.profile != nil {
		err = errors.Join(err, p.profile.Close())
	}
	return err
}

// attempt calls measure() once all clusters are quiet, and records the load from everything but the clusters of the given brokers.
func (p *pool) attempt(ctx context.Context, brokers []Broker, measure func() ([]Result, error)) (a attempt, err error) {
	began := time.Now()
	if err := isolate(ctx, slices.Collect(maps.Values(p.running))...); err != nil {
		return a, fmt.Errorf("%w: %w", errPoolBroken, err)
	}
	var measured []subject
	for _, b := range brokers {
		if !slices.Contains(measured, p.of(b)) {
			measured = append(measured, p.of(b))
		}
	}
	read := func() (hostTimes, error) {
		cpu, err := totalCPU(measured)
		if err != nil {
			return hostTimes{}, err
		}
		return readHost(cpu)
	}
	before, err := read()
	if err != nil {
		return a, err
	}
	if a.results, err = measure(); err != nil {
		return a, err
	}
	after, err := read()
	a.load, a.took = after.since(before), time.Since(began)
	return a, err
}
