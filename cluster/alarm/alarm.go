// Package alarm implements memory and disk alarms, and decides which publishers they block.
//
// Each node measures its own resources once a second, and its memory more often when it could fill up within a
// second. It sends its alarms to the other nodes with its heartbeats, several times a second. An alarm that is
// not repeated for a few seconds expires, because the node or the connection to it has failed.
//
// A publish is blocked only if it would add data to a node with an alarm: when that node leads the queue, or
// when a majority of the queue's replicas have alarms. All other traffic continues.
//
// The package does not free resources, move queues or reject messages. broker/core notifies the clients.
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

// String lists RabbitMQ's names of the resources.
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
