// Package bench compares Warren with other brokers on one machine. docs/start/benchmarks.md describes the method.
//
// RunTable measures the workloads on each broker in turn, and RunCurves measures how latency and cost grow with the load.
// Workloads, ProtocolWorkloads and FeatureWorkloads define the three tables, and the Publish functions render saved results
// into the documentation. The command of make bench is in the cmd directory.
// It is a separate module, so that the NATS client stays out of Warren's go.mod.
//
// The load generator and the brokers share the machine. CPU time per message is therefore steadier than throughput,
// and results are comparable only within one run.
package bench
