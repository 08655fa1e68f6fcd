// Package bench is the load generator behind `warren bench`. It publishes to and consumes from any AMQP 0-9-1 broker, and
// reports throughput and latency.
//
// It has its own small client, built on package wire, because a general-purpose client library needs about as much CPU per
// message as the broker under test. The client batches its writes and does not allocate per message. Each publisher and each
// consumer has one connection with one channel.
//
// At a fixed rate, every message has a scheduled send time, and its latencies are measured from that time. This avoids
// coordinated omission: a broker stall shows up in the latencies even if it blocks the publisher. Messages still pending at
// the end of the run are recorded with their latency so far.
//
// A run deletes only queues that it created, and uses an existing queue only if the caller names it.
package bench
