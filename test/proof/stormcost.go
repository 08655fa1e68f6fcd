package main

import (
	"errors"
	"syscall"
	"time"

	"github.com/warrenmq/warren/test/cluster"
)

// loadCost is the time that a load took, and the CPU time that the nodes and this process used meanwhile.
type loadCost struct{ elapsed, nodeCPU, clientCPU time.Duration }

// measureCost runs a load and returns its cost.
func measureCost(nodes *cluster.Set, load func() error) (loadCost, error) {
	meter := nodes.Meter()
	nodesBefore, clientsBefore, err := readCPU(meter)
	if err != nil {
		return loadCost{}, err
	}
	began := time.Now()
	if err := load(); err != nil {
		return loadCost{}, err
	}
	nodesAfter, clients, err := readCPU(meter)
	return loadCost{elapsed: time.Since(began), nodeCPU: nodesAfter - nodesBefore, clientCPU: clients - clientsBefore}, err
}

// readCPU returns the CPU time that the nodes and this process have used since they started.
func readCPU(meter cluster.Meter) (nodes, clients time.Duration, err error) {
	var own syscall.Rusage
	ownErr := syscall.Getrusage(syscall.RUSAGE_SELF, &own)
	nodes, err = meter.CPU()
	return nodes, time.Duration(own.Utime.Nano() + own.Stime.Nano()), errors.Join(err, ownErr)
}
