// Package bench is the load generator behind `warren bench`. It works with any broker that serves AMQP 0-9-1 or RabbitMQ's stream
// protocol, and reports throughput and latency. In this package, a run is one execution of the benchmark.
//
// A general-purpose client library needs about as much CPU per message as the broker does, so bench has its own small client. The client
// builds on package wire, batches its writes and does not allocate per message. Each publisher and each consumer has one connection. Over
// AMQP, it has one channel, and over the stream protocol, it uses one stream.
//
// At a fixed rate, every message has a scheduled send time, called its due time. Latency is measured from the due time to avoid coordinated
// omission. A broker stall thus shows up in the latencies even if the stall blocks the publisher. Messages still pending at the end of the
// run are recorded with their latency so far.
//
// A run deletes only the queues that it created. It uses an existing queue only if the caller specifies the queue's name.
package bench
