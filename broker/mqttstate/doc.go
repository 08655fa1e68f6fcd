// Package mqttstate is the replicated state of MQTT: sessions, wills, shared subscriptions and retained messages.
//
// State is a deterministic state machine. It has no clock, randomness, locks or I/O: a Batch carries the time,
// a random seed and the limits. cluster/meta replicates it and implements Store, which the front end uses.
//
// # Fencing
//
// Every Open gives the session a new generation, and the commands of a connection carry its generation. After a
// takeover, or after the owner's process was declared dead, the commands of the old owner fail with ErrFenced.
//
// # Queues
//
// Messages and ordinary subscriptions are not stored here; they are the session's queue and its bindings. When a
// session or a shared subscription ends, Effects names its queue, and the meta group deletes the queue in the same
// log entry. A reconnect therefore finds both the session and its queue, or neither.
//
// # Unfinished QoS flows
//
// A session's record holds its unfinished QoS 1 and 2 flows only until MoveFlows names the queue group that stores them.
// FlowStore gives access to those groups, which fence old owners with the same generations.
//
// # Retained messages
//
// The state holds retained messages only until MoveRetained names the queue group that stores them. From then on, it records
// its own changes of retained messages as forwards, which that group's leader applies.
//
// # Wills
//
// A will is released when it becomes due: it moves from its session to the list of pending wills, and is retained
// at that moment if it has the retain flag. One worker in the cluster publishes pending wills and then removes
// them. A repeated publish has the same stamp, so each queue stores the will once.
package mqttstate
