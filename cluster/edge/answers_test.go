package edge

import (
	"testing"

	"github.com/warrenmq/warren/broker/leader"
)

// A leader on an older release ignores unknown settlement outcomes. Sending such an outcome would leave the message unacknowledged.
func TestOlderLeadersGetOnlyOutcomesThatTheySupport(t *testing.T) {
	for sent, older := range map[leader.Outcome]leader.Outcome{leader.Skip: leader.Ack, leader.Interrupt: leader.Requeue, leader.Fail: leader.Fail} {
		encoded := toRequest(leader.Settle{Answer: sent})
		decoded, _ := fromRequest(encoded)
		if leader.Outcome(encoded.GetSettle().Answer) != older || decoded.(leader.Settle).Answer != sent {
			t.Errorf("answer %d is encoded as %v, and decoded as %+v", sent, encoded, decoded)
		}
	}
}
