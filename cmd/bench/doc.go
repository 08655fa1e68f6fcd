// Package bench is the load generator behind `warren bench`. It publishes to and consumes from any
// AMQP 0-9-1 broker, and reports throughput and latency.
//
// It has its own small client on package wire, because a general-purpose client library needs about
// as much CPU per message as the broker under test. The client batches its writes and does not
// allocate per message. Each publisher and each consumer has one connection with one channel.
//
// At a fixed rate, every message has a scheduled send time, and its latencies are measured from that
// time. A stalled broker therefore cannot hide by holding back the publisher (coordinated omission).
// Messages that are still waiting when the run ends are recorded with the time they have waited.
//
// A run deletes only queues that it created, and uses an existing queue only if the caller names it.
package bench
