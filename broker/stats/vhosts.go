package stats

import (
	"slices"
	"sync/atomic"
)

// VHost counts a virtual host's client and queue activity on this node.
type VHost struct {
	Messages
	Traffic Connection
	Disk    Disk
	MQTT    MQTT

	History History // uses VHostSchema
	Lengths History // total lengths of the queues led by this node; uses LengthSchema
	Growth  History // like Lengths, but shifted so that a leader change is no change; only for rates
}

// VHostSchema lists the sampled metrics of a virtual host: message_stats, then client traffic.
var VHostSchema = slices.Concat(MessageSchema, ConnectionSchema)

// Row returns the current values in VHostSchema order.
func (v *VHost) Row() []uint64 { return append(v.Messages.Row(), v.Traffic.Row()...) }

// Disk counts the messages read from disk and written to disk. A queue contributes only while this node leads it.
type Disk struct {
	Reads, Writes atomic.Uint64
	History       History // uses DiskSchema
}

// DiskSchema lists the disk fields of a virtual host's message_stats. These fields measure queue activity, not client activity.
var DiskSchema = Schema{{Name: "disk_reads", Family: Rates}, {Name: "disk_writes", Family: Rates}}

// Row returns the current values in DiskSchema order.
func (d *Disk) Row() []uint64 { return []uint64{d.Reads.Load(), d.Writes.Load()} }

// VHosts holds counters for each virtual host that has had clients or messages.
type VHosts struct{ registry[string, VHost] }
