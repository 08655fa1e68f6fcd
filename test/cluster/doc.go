// Package cluster runs Warren or RabbitMQ nodes as local processes. Each node has its own data directory and ports. The package starts,
// kills, stops, pauses and restarts nodes. It also captures their logs and measures their resource usage.
//
// The package signals only its own processes, by PID. These processes exit with their parent. Every waiting function takes a context and
// names the awaited condition in its error.
package cluster
