package meta

import (
	"github.com/hashicorp/raft"
)

// cachedEntries is the number of recent entries kept in memory. Raft reads a new entry twice for each follower, and decoding it from BoltDB
// is slow. A few entries are enough, because the leader commits one at a time.
const cachedEntries = 4

// earlySender is a transport that can replicate entries while the leader stores them. See peer.Transport.SendEarly.
type earlySender interface {
	SendEarly([]*raft.Log)
}

// earlySendLog makes the disk syncs of the leader and its followers overlap. Only Raft may write to it.
type earlySendLog struct {
	raft.LogStore
	transport earlySender
}

// withEarlySend returns the log to give to Raft.
func withEarlySend(l raft.LogStore, t raft.Transport) raft.LogStore {
	if sender, ok := t.(earlySender); ok {
		return earlySendLog{l, sender}
	}
	return l
}

func (l earlySendLog) StoreLogs(entries []*raft.Log) error {
	l.transport.SendEarly(entries)
	return l.LogStore.StoreLogs(entries)
}
