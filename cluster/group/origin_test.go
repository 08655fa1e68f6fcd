package group

import (
	"errors"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
)

func TestAReplicaOfAnotherOriginIsClosedAndKept(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps, l := lossWorld(t, -1, queue.Settings{}, three...)
		h := without(ps, l)[0].host
		for _, origin := range []uint64{5, 5, 0} {
			if err := h.CheckOrigin(theGroup, origin, true); err != nil {
				t.Fatalf("origin %d: %v", origin, err)
			}
		}
		refusal := h.CheckOrigin(theGroup, 6, true)
		_, open := h.Group(theGroup)
		if has, err := h.HasData(theGroup); !errors.Is(refusal, ErrOtherOrigin) || open || !has || err != nil {
			t.Errorf("another origin: %v; the replica is open: %t, and has data: %t, %v", refusal, open, has, err)
		}
	})
}
