package stats

import (
	"slices"
	"sync/atomic"
)

// VHost counts what the clients and the queues of a virtual host do on this node.
type VHost struct {
	Messages
	Traffic Connection
	Disk    Disk

	History History // of VHostSchema
	Lengths History // of LengthSchema: of the queues that are led here
}

// VHostSchema is what is sampled of a virtual host: message_stats, then its clients' traffic.
var VHostSchema = slices.Concat(MessageSchema, ConnectionSchema)

// Row is how a virtual host stands, by VHostSchema.
func (v *VHost) Row() []uint64 { return append(v.Messages.Row(), v.Traffic.Row()...) }

// Disk counts the messages that queues have read from disk and written to it while they were led here.
type Disk struct {
	Reads, Writes atomic.Uint64
	History       History // of DiskSchema
}

// DiskSchema is the part of a virtual host's message_stats that its queues count, not its clients.
var DiskSchema = Schema{{Name: "disk_reads", Family: Rates}, {Name: "disk_writes", Family: Rates}}

// Row is how things stand, by DiskSchema.
func (d *Disk) Row() []uint64 { return []uint64{d.Reads.Load(), d.Writes.Load()} }

// VHosts are the counters of the virtual hosts that had clients or messages.
type VHosts struct{ registry[string, VHost] }
