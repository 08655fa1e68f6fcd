// Package alarm implements memory and disk alarms, and decides which publishers they block.
//
// Each node measures its own resources once a second. It checks memory more often if the memory could fill up within a second. Heartbeats
// carry the node's alarms to the other nodes several times a second. A remote alarm expires after a few seconds without a heartbeat,
// because the silence means that the sender or its link has failed.
//
// A publish is blocked only if there is an alarm on the queue's leader, or on a majority of the queue's replicas. All other traffic
// continues.
//
// This package does not free resources, move queues or reject messages. Package broker/core notifies the clients.
package alarm

import "strings"

// Kind is a set of resource alarms.
type Kind uint8

const (
	Memory Kind = 1 << iota
	Disk

	None Kind = 0
)

// Reason is the text that clients receive in connection.blocked.
func (k Kind) Reason() string {
	switch k & (Memory | Disk) {
	case Memory:
		return "low on memory"
	case Disk:
		return "low on disk"
	case Memory | Disk:
		return "low on disk & memory"
	}
	return ""
}

// String returns RabbitMQ's names for the resources that have an alarm, separated by commas.
func (k Kind) String() string { return strings.Join(k.Resources(), ",") }

// Resources returns RabbitMQ's names for the resources that have an alarm.
func (k Kind) Resources() []string {
	var names []string
	if k&Memory != 0 {
		names = append(names, "memory")
	}
	if k&Disk != 0 {
		names = append(names, "disk")
	}
	return names
}
