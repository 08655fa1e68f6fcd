//go:build linux

// Package bench compares Warren with other brokers on one machine. docs/start/benchmarks.md describes the method.
//
// RunTable keeps one cluster of each broker running, and measures a workload on each of them in turn (schedule.go). It repeats a sample
// that the host disturbed (disturbance.go). DefaultWorkloads, StreamWorkloads, ProtocolWorkloads, FeatureWorkloads and
// DisruptionWorkloads define its tables. RunCurves measures how latency and cost grow with the load. The Publish functions write saved
// results to the documentation. The cmd directory implements `make bench`. That directory is a separate module, to keep the NATS client out
// of Warren's go.mod.
//
// The load generator and the brokers share the machine. CPU time per message is therefore steadier than throughput, and results are
// comparable only within one run.
package bench
