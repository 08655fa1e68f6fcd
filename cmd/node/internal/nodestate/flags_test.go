package nodestate

import (
	"math"
	"testing"

	"github.com/warrenmq/warren/cluster/log/stall"
)

// announcingTo returns the Flags of a node whose announcements reach the receiver.
func announcingTo(receiver *Flags, serverID string) *Flags {
	return NewFlags(func(flags uint32) { receiver.Record(serverID, flags) }, func() (none stall.State) { return none })
}

func TestAWindowLimitReachesPeersRoundedDownAndSetsNoOtherFlag(t *testing.T) {
	var receiver Flags
	sender := announcingTo(&receiver, "n2")
	for _, ids := range []uint64{1, 63, 64, 100, 4470, 250_000, 20_000_000, math.MaxUint32, 0} {
		sender.SetWindowLimit(ids)
		got := receiver.WindowLimit("n2")
		if got > ids || got < ids-ids/25 || got != sender.WindowLimit() {
			t.Errorf("a limit of %d arrives as %d, and the sender keeps %d", ids, got, sender.WindowLimit())
		}
		if sender.SetWindowLimit(got); receiver.WindowLimit("n2") != got {
			t.Errorf("announced again, the limit %d becomes %d", got, receiver.WindowLimit("n2"))
		}
		if receiver.PeerHas("n2", ^uint32(windowMask<<windowShift)) {
			t.Errorf("a limit of %d sets an alarm or a flag", ids)
		}
	}
}

func TestTheLowestWindowLimitOfTheGivenNodesApplies(t *testing.T) {
	own := announcingTo(new(Flags), "n1")
	own.SetWindowLimit(4096)
	announcingTo(own, "n2").SetWindowLimit(1024)
	announcingTo(own, "n3").SetWindowLimit(8192)
	announcingTo(own, "n4").Announce(nil)
	if got := own.WindowLimit("n1", "n2", "n3", "n4"); got != 1024 {
		t.Errorf("with n2, the limit is %d, want 1024", got)
	}
	if got := own.WindowLimit("n3", "n4", "unknown"); got != 4096 {
		t.Errorf("without n2, the limit is %d, want 4096", got)
	}
}
