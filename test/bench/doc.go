//go:build linux

// Package bench compares Warren with other brokers on one machine. docs/start/benchmarks.md describes the method.
//
// RunTable measures the workloads on each broker in turn. RunCurves measures how latency and cost grow with the load. TableWorkloads,
// ProtocolWorkloads and FeatureWorkloads define the tables. The Publish functions write saved results to the documentation. The cmd
// directory implements `make bench`. That directory is a separate module, to keep the NATS client out of Warren's go.mod.
//
// The load generator and the brokers share the machine. CPU time per message is therefore steadier than throughput, and results are
// comparable only within one run.
package bench
