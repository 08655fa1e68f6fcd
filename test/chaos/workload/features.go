package workload

import "context"

// feature is the workload of one broker feature. It uses AMQP and the HTTP API.
type feature struct {
	queues []queue
	// setUp, if set, runs after the queues have been declared.
	setUp func(context.Context) error
	// clients are extra clients that run concurrently with the queues' publishers and consumers.
	clients []func(context.Context)
}

type namedFeature struct {
	name  string
	build func(*Clients) feature
}

// otherWorkloads are built like features, but are not among Features.
var otherWorkloads = []namedFeature{
	{Failover, (*Clients).failover},
	{Health, (*Clients).health},
	{Streams, (*Clients).streamFeature},
	{Progress, (*Clients).progress},
	{Moves, (*Clients).moves},
}

var features = []namedFeature{
	{"dedup", (*Clients).deduplication},
	{"transactions", (*Clients).transactions},
	{"groups", (*Clients).groups},
	{"scheduling", (*Clients).scheduling},
	{"selectors", (*Clients).selectors},
	{"quotas", (*Clients).quotas},
	{"pause", (*Clients).pauses},
	{"noack", (*Clients).noAck},
}

// Features lists the workloads that test a feature instead of a protocol.
func Features() (names []string) {
	for _, f := range features {
		names = append(names, f.name)
	}
	return names
}
