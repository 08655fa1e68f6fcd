package restore

import (
	"testing"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
)

// A fenced cluster sends deduplication records only from level 7, so an upgrade between two attempts adds them.
func TestAnAppendIsResumedUnlessItsMessagesHaveChanged(t *testing.T) {
	top := topology.New()
	top.SetLevel(level.Seventh)
	s := &Service{Definitions: fixedDefinitions{topology: top}}
	const backup = 5<<32 | 1<<32 - 3 // the sum with the messages overflows
	section := func(messages, records uint64) Queue {
		return Queue{Append: true, Messages: messages, DeduplicationRecords: records}
	}
	for name, c := range map[string]struct {
		first, second Queue
		loaded        uint64
		ended         bool
		want          State
	}{
		"complete, then with IDs":          {section(10, 0), section(10, 2), 10, true, Complete},
		"interrupted, then with IDs":       {section(10, 0), section(10, 2), 4, false, Partial},
		"complete with IDs, then repeated": {section(10, 2), section(10, 2), 12, true, Complete},
		"complete, then a message is lost": {section(10, 2), section(9, 2), 12, true, Complete},
		"interrupted, then one is lost":    {section(10, 0), section(9, 1), 4, false, Empty},
		"ended before its last message":    {section(10, 2), section(9, 2), 9, true, Empty},
		"complete, then more messages":     {section(10, 2), section(11, 0), 12, true, Empty},
	} {
		have := leader.RestoreStatus{Backup: s.recordedID(backup, c.first, leader.RestoreStatus{}), Loaded: c.loaded, Complete: c.ended}
		if got := s.status(have, backup, c.second); got.State != c.want {
			t.Errorf("%s: got %v, want %v", name, got.State, c.want)
		}
		if got := s.status(have, backup-1000, c.second); got.State != Empty {
			t.Errorf("%s: another backup has the state %v", name, got.State)
		}
	}
}
