package nodestate

import (
	"math/bits"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/cluster/log/stall"
	"github.com/warrenmq/warren/internal/xslices"
)

// These flags are sent to peers in the same uint32 as the resource alarm bits (alarm.Kind). Older versions
// ignore unknown flags.
const (
	FlagShuttingDown   uint32 = 1 << 31 // the node is stopping and accepts no leadership
	FlagDiskStalled    uint32 = 1 << 30
	FlagDiskRecovering uint32 = 1 << 29
	FlagXMPPConnected  uint32 = 1 << 28 // the node holds the connection to the XMPP server
	FlagSlow           uint32 = 1 << 27 // the node is much slower than its peers
	FlagWaitsToStop    uint32 = 1 << 26 // a preStop hook waits until the node can stop safely
	FlagThrottled      uint32 = 1 << 25 // a CPU quota holds the node back
	FlagDiskFailed     uint32 = 1 << 24 // the node exits because its disk has failed or is read-only
	FlagSettling       uint32 = 1 << 20 // the node is stopping, and needs its peers to commit its clients' last settlements
	FlagPauseMinority  uint32 = 1 << 19 // the node closes its clients if it is cut off
)

// Bits 21 to 23 hold the class of the node's CPU quota, which package slownode defines.
const quotaShift, quotaMask = 21, 7

// Bits 8 to 18 hold the node's limit on deduplication windows, as an exponent of 5 bits and a mantissa of 6 bits.
const windowShift, windowMask, mantissaBits = 8, 1<<11 - 1, 6

// Flags announces this node's state flags and records the flags announced by peers.
type Flags struct {
	XMPPConnected, Slow, WaitsToStop, Settling atomic.Bool   // call Announce after changing this field
	Throttled, DiskFailed, PauseMinority       atomic.Bool   // call Announce after changing this field
	QuotaClass                                 atomic.Uint32 // call Announce after changing this field

	windowLimit atomic.Uint32 // encoded and shifted

	send  func(uint32)
	disk  func() stall.State
	peers sync.Map // each peer's latest flags (uint32), keyed by ServerID

	mu     sync.Mutex // keeps announcements in order
	alarms uint32     // the latest resource alarms and FlagShuttingDown
}

// NewFlags returns a new Flags. The send callback must broadcast its argument to the peers.
func NewFlags(send func(uint32), disk func() stall.State) *Flags {
	return &Flags{send: send, disk: disk}
}

// Record stores a peer's announcement.
func (f *Flags) Record(serverID string, flags uint32) { f.peers.Store(serverID, flags) }

// PeerHas reports whether a peer has announced any of the given flags.
func (f *Flags) PeerHas(serverID string, flags uint32) bool { return f.ofPeer(serverID)&flags != 0 }

// ofPeer returns a peer's latest flags, or 0 if it has announced none.
func (f *Flags) ofPeer(serverID string) uint32 {
	announced, _ := f.peers.Load(serverID)
	flags, _ := announced.(uint32)
	return flags
}

// PeerQuotaClass returns the class of a peer's CPU quota, or 0 if the peer has announced none.
func (f *Flags) PeerQuotaClass(serverID string) uint32 {
	return f.ofPeer(serverID) >> quotaShift & quotaMask
}

// SetWindowLimit announces the number of deduplication IDs that this node can hold for each queue, rounded down by at most 4%. 0 means
// no limit.
func (f *Flags) SetWindowLimit(ids uint64) {
	exponent := min(max(bits.Len64(ids)-mantissaBits, 0), windowMask>>mantissaBits)
	encoded := (uint32(exponent)<<mantissaBits | uint32(min(ids>>exponent, 1<<mantissaBits-1))) << windowShift
	if f.windowLimit.Swap(encoded) != encoded {
		f.Announce(nil)
	}
}

// WindowLimit returns the lowest limit that this node and the given peers have announced, or 0.
func (f *Flags) WindowLimit(peers ...string) (ids uint64) {
	for _, flags := range append(xslices.Map(peers, f.ofPeer), f.windowLimit.Load()) {
		encoded := uint64(flags >> windowShift & windowMask)
		if limit := encoded % (1 << mantissaBits) << (encoded >> mantissaBits); limit > 0 && (ids == 0 || limit < ids) {
			ids = limit
		}
	}
	return ids
}

// Announce sends the alarms and flags to all peers. If alarms is nil, the previous value is reused.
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
	for flag, set := range map[uint32]*atomic.Bool{
		FlagXMPPConnected: &f.XMPPConnected, FlagSlow: &f.Slow, FlagWaitsToStop: &f.WaitsToStop, FlagSettling: &f.Settling,
		FlagThrottled: &f.Throttled, FlagDiskFailed: &f.DiskFailed, FlagPauseMinority: &f.PauseMinority,
	} {
		if set.Load() {
			flags |= flag
		}
	}
	f.send(flags | f.QuotaClass.Load()<<quotaShift | f.windowLimit.Load())
}
