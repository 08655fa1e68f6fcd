package topology

import (
	"testing"

	"github.com/warrenmq/warren/broker/queue"
)

func TestAStandbyNeedNotPostponeAChangeOfLocalLimits(t *testing.T) {
	plain := queue.Settings{Stream: true}
	tiered := plain
	tiered.Local.MaxBytes = queue.Limit{Set: true, N: 1}
	if !harmless(plain, tiered) || !harmless(tiered, plain) {
		t.Error("a change that removes no message counts as harmful")
	}
}
