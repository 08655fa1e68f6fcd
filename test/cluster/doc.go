// Package cluster runs Warren or RabbitMQ clusters as local processes, each with its own data directory and ports. It
// starts, kills, stops, pauses and restarts nodes, captures their logs and measures their resource usage.
//
// It signals only processes that it started, by PID, and they exit with their parent. Every wait takes a context, and
// its error names the awaited condition.
package cluster
