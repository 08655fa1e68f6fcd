package queue

import "testing"

func TestAnyQueueOfASnapshotMayHavePassedMessagesOn(t *testing.T) {
	s := NewState()
	s.getOrCreate(1)
	restored, err := RestoreState(s.AppendSnapshot(nil))
	if err != nil {
		t.Fatal(err)
	}
	if s.Record(0).PassedOn(1) || !restored.Record(0).PassedOn(1) || restored.Record(5).PassedOn(1) {
		t.Error("only the entries before a snapshot must count as unknown")
	}
}
