// Package broker exports only deprecated names. Its folders implement the message broker, and none imports package cluster.
// They fall into six families, and test/arch checks that every folder is listed here.
//
// # Front ends and codecs
//
//   - protocol: the front ends for AMQP 0-9-1, AMQP 1.0, MQTT, STOMP, XMPP and the stream protocol
//   - wire, wire10: the codecs of AMQP 0-9-1 and AMQP 1.0
//   - message, format10: stored messages and their conversion between protocols
//   - listener, tlsfiles: client listeners and their TLS configuration
//   - mqttstate, topicfilter: replicated MQTT state and MQTT topic filters
//   - connection: deprecated names of the AMQP 0-9-1 front end
//
// # Core
//
//   - core: the rules that all protocols share
//   - auth, quota: authentication, permissions and quotas
//   - routing, confirm: finding a message's queues and confirming it to its publisher
//   - direct, outbox: publishing from inside the process
//
// # Definitions
//
//   - topology: virtual hosts, exchanges, queues and bindings
//   - policy, pattern: effective settings and the regular expressions that select them
//   - level: state machine versions
//
// # Queues
//
//   - queue: the state machine of a queue group
//   - leader: the delivery engine
//   - transient: queues that live on one node
//   - deadletter: routing of dead-lettered messages
//   - filter, selector: consumer filters and selector expressions
//
// # Links and backup
//
//   - shovel, federation, forward: the two kinds of link and their shared transfer loop
//   - worker, workerstate: running each link on one node
//   - amqpclient, inprocess: a link's connections to remote brokers and to its own node
//   - backup, restore: backup files
//
// # Administration and observability
//
//   - management, gzipped: the HTTP API, the management UI and response compression
//   - stats, observe, metrics: counters, their history and the Prometheus endpoints
//   - events, tracing, tail: the event exchange, OpenTelemetry spans and recent log lines
package broker
