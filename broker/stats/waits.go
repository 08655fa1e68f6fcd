package stats

import "sync/atomic"

// WaitCause is why a publisher has to wait.
type WaitCause uint8

const (
	NotWaiting       WaitCause = iota
	WaitAlarm                  // a memory or disk alarm
	WaitQueue                  // a queue takes messages slowly or not at all
	WaitMetadata               // the node's definitions may be out of date
	WaitClient                 // the client does not read what it is sent
	WaitRateQuota              // a quota on the rate of messages or bytes
	WaitStorageQuota           // a quota on stored bytes
	// WaitCauses is the length of an array that is indexed by WaitCause.
	WaitCauses
)

// String returns the name of the cause in metrics and logs.
func (c WaitCause) String() string {
	return [WaitCauses]string{"none", "alarm", "queue", "metadata", "client", "rate_quota", "storage_quota"}[c]
}

// Waits counts the publishers that wait for one cause.
type Waits struct {
	Connections atomic.Int64 // waiting now
	Nanoseconds atomic.Int64 // total wait time of all connections
}
