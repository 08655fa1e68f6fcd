//go:build linux

package bench

import (
	"context"
	"time"

	"golang.org/x/sys/unix"

	"github.com/warrenmq/warren/test/bench/floor"
)

// Floor returns the pseudo-broker that shows the least that confirm-each can cost. The program must call floor.ServeIfNode.
func Floor() Broker { return Broker{ID: IDFloor, Title: "Floor", Version: "built in"} }

type floorSubject struct{ cluster *floor.Cluster }

func startFloor() (subject, error) {
	c, err := floor.Start()
	return floorSubject{c}, err
}

func (f floorSubject) sample(_ context.Context, _ string, w Workload) (r Result, err error) {
	if _, err := f.cluster.Commit(w.Warm); err != nil {
		return r, err
	}
	before, err := f.cpu()
	if err != nil {
		return r, err
	}
	clientBefore, start := cpuClock(unix.CLOCK_PROCESS_CPUTIME_ID), time.Now()
	if r.Count, err = f.cluster.Commit(w.Measure); err != nil {
		return r, err
	}
	r.Seconds = time.Since(start).Seconds()
	client := cpuClock(unix.CLOCK_PROCESS_CPUTIME_ID) - clientBefore
	after, err := f.cpu()
	n := float64(r.Count)
	r.PerSec, r.CPU, r.ClientCPU = n/r.Seconds, micros(after-before)/n, micros(client)/n
	return r, err
}

func (f floorSubject) cpu() (time.Duration, error) { return f.cluster.CPU() }
func (f floorSubject) close() error                { return f.cluster.Close() }
