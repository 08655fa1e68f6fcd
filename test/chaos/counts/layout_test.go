package counts

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/standby"
)

func TestAnAdditionalVoterKeepsTheMajorityOfTwoReplicas(t *testing.T) {
	l := layout{numbers: map[string]int{"a": 1, "b": 2, "c": 3}, groups: map[uint64]group{}, queues: map[string]uint64{"q": 14}}
	if l.place([]control.Group{{ID: 14, Size: 2, Replicas: []string{"a", "c"}}}); l.hasMajority("q", 1) {
		t.Error("one of two replicas is a majority")
	}
	if l.place([]control.Group{{ID: 14, Size: 2, Replicas: []string{"a", "b", "c"}}}); !l.hasMajority("q", 1) {
		t.Error("two of three replicas are no majority")
	}
}

func TestTheRecoveryPointMustAdvanceIfAllQueuesHaveAMajority(t *testing.T) {
	since := time.Unix(100, 0)
	for seconds, advances := range map[int64]bool{99: false, 101: true} {
		if err := checkBehind(standby.Status{RecoveryPoint: new(time.Unix(seconds, 0))}, since, nil, nil); (err == nil) != advances {
			t.Errorf("at %d: %v", seconds, err)
		}
	}
}
