package stats

import "sync/atomic"

// WaitCause is why a publisher has to wait.
type WaitCause uint8

const (
	NotWaiting       WaitCause = iota
	WaitAlarm                  // a memory or disk alarm
	WaitQueue                  // a queue is slow or is not accepting messages
	WaitMetadata               // the node's definitions may be out of date
	WaitClient                 // the client is not reading from its connection
	WaitRateQuota              // a quota on the rate of messages or bytes
	WaitStorageQuota           // a quota on stored bytes
	WaitMemory                 // the node's memory budget is used up

	// WaitCauses is the length of Node.Waits. That array covers only the causes before WaitMemory. Node.WaitsFor covers all causes.
	WaitCauses = WaitMemory
)

// String returns the name of the cause in metrics and logs.
func (c WaitCause) String() string {
	return [...]string{"none", "alarm", "queue", "metadata", "client", "rate_quota", "storage_quota", "memory"}[c]
}

// WaitsFor returns the statistics of one cause.
func (n *Node) WaitsFor(cause WaitCause) *Waits {
	if cause == WaitMemory {
		return &n.memoryWaits
	}
	return &n.Waits[cause]
}

// Waits holds the statistics of blocked publishers for one WaitCause.
type Waits struct {
	Connections atomic.Int64 // waiting now
	Nanoseconds atomic.Int64 // total wait time of all connections
}
