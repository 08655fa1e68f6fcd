package nodestate

import (
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/cluster/log/stall"
)

// These flags are announced to peers in the same word as the resource alarms (alarm.Kind). Versions that do not
// know a flag ignore it.
const (
	FlagShuttingDown   uint32 = 1 << 31 // the node is stopping and accepts no leadership
	FlagDiskStalled    uint32 = 1 << 30
	FlagDiskRecovering uint32 = 1 << 29
	FlagXMPPConnected  uint32 = 1 << 28 // the node holds the connection to the XMPP server
)

// Flags announces this node's flags, and records those of its peers.
type Flags struct {
	XMPPConnected atomic.Bool // call Announce after a change

	send  func(uint32)
	disk  func() stall.State
	peers sync.Map // ServerID to the uint32 that the peer announced last

	mu     sync.Mutex // keeps announcements in order
	alarms uint32     // the latest resource alarms and FlagShuttingDown
}

// NewFlags returns Flags that reach the peers through send.
func NewFlags(send func(uint32), disk func() stall.State) *Flags {
	return &Flags{send: send, disk: disk}
}

// Record stores a peer's announcement.
func (f *Flags) Record(serverID string, flags uint32) { f.peers.Store(serverID, flags) }

// PeerHas reports whether a peer has announced one of the flags.
func (f *Flags) PeerHas(serverID string, flags uint32) bool {
	announced, ok := f.peers.Load(serverID)
	return ok && announced.(uint32)&flags != 0
}

// Announce sends the alarms and the state of the disk and of the XMPP gateway to all peers. With nil, the alarms are unchanged.
func (f *Flags) Announce(alarms *uint32) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if alarms != nil {
		f.alarms = *alarms
	}
	flags := f.alarms
	switch f.disk() {
	case stall.Stalled:
		flags |= FlagDiskStalled
	case stall.Recovering:
		flags |= FlagDiskRecovering
	}
	if f.XMPPConnected.Load() {
		flags |= FlagXMPPConnected
	}
	f.send(flags)
}
