package counts

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/test/chaos/promotion"
	"github.com/warrenmq/warren/test/chaos/workload"
)

func TestAQueueNeedsMoreThanHalfOfItsReplicas(t *testing.T) {
	for count, want := range map[int]bool{1: false, 2: false, 3: true, 5: true} {
		l := layout{groups: map[uint64]group{1: {count, []int{1, 2, 3, 4, 5}[:count]}}, queues: map[string]uint64{"q": 1}}
		if l.hasMajority("q", 1) != want || l.hasMajority("q", 1, 2) != (count == 5) {
			t.Errorf("the majority of %d replicas is wrong", count)
		}
	}
}

func TestTheBoundAllowsOnlyDefaultGroupsAndGroupsWithQueues(t *testing.T) {
	l := layout{nodes: 1, groups: map[uint64]group{1: {size: 3}, 2: {size: 3}, 3: {size: 3}, 4: {size: 3}, 5: {size: 1}}, queues: map[string]uint64{"q": 5}}
	if err := l.checkBound(); err != nil {
		t.Error(err)
	}
	for _, size := range replicaCounts {
		if l.groups[6] = (group{size: size}); l.checkBound() == nil {
			t.Errorf("another empty group of size %d is within the bound", size)
		}
	}
}

func TestTheStandbyMustNameUnavailableQueuesAndCopyTheOthers(t *testing.T) {
	named := func(name string) []*queue { return []*queue{{CountedQueue: &workload.CountedQueue{Name: name}}} }
	since := time.Unix(1e9, 0)
	for _, test := range []struct {
		up, down string
		advanced time.Duration
		ok       bool
	}{
		{"", "unavailable", time.Second, true},
		{"waiting", "unavailable", time.Second, true},
		{"", "unavailable", 0, false},
		{"", "", time.Second, false},
		{"unavailable", "unavailable", time.Second, false},
		{"held", "unavailable", time.Second, false},
	} {
		behind := []standby.QueueBehind{{Name: "up", Cause: test.up}, {Name: "down", Cause: test.down}}
		s := standby.Status{OthersRecoveryPoint: since.Add(test.advanced), QueuesBehind: behind}
		if err := checkBehind(s, since, named("up"), named("down")); (err == nil) != test.ok {
			t.Errorf("%+v: the error is %v", test, err)
		}
	}
}

func TestACopyMustHaveTheConfirmedMessagesOnceAndInOrder(t *testing.T) {
	want := map[string][]string{"q": {"a", "c"}}
	for stored, ok := range map[string]bool{"ac": true, "abcd": true, "ab": false, "ca": false, "aac": false} {
		contents := promotion.Contents{}
		for _, id := range stored {
			contents["q"] = append(contents["q"], promotion.Stored{ID: string(id)})
		}
		if err := compareCopies(contents, want); (err == nil) != ok {
			t.Errorf("with the messages %s, the error is %v", stored, err)
		}
		if contents["deleted"] = nil; compareCopies(contents, want) == nil {
			t.Error("the copy of a deleted queue is accepted")
		}
	}
}
