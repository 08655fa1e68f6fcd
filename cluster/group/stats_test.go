package group

import (
	"testing"
	"time"
)

// The statistics show the leader, each replica's progress, and elections.
func TestStatisticsTrackLeaderAndProgress(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := frequentSnapshots(newWorld(t))
		ps, l := w.startWithQueue()
		pacedRange(t, l, padded, 1, 100)
		awaitEqual(t, ps)
		time.Sleep(5 * time.Second) // wait until the followers know the commit index
		for _, p := range ps {
			f, leads := p.group.Stats(), p == l
			if f.Leading != leads || f.Leader != l.id || f.Last < 101 || f.Committed != f.Last || f.Applied != f.Last || f.Pending != 0 {
				t.Errorf("%s: %+v", p.id, f)
			}
			if f.Snapshot == 0 || f.Snapshot > f.Last || f.SnapshotBytes == 0 || time.Since(f.SnapshotAt) > time.Minute {
				t.Errorf("%s has the snapshot %d of %d bytes, taken at %v", p.id, f.Snapshot, f.SnapshotBytes, f.SnapshotAt)
			}
			if silent := time.Since(f.Contact); !leads && silent > 2*time.Second {
				t.Errorf("%s has had no contact with its leader for %v", p.id, silent)
			}
			if leads != (!f.LedSince.IsZero() && time.Since(f.LedSince) < time.Minute) {
				t.Errorf("%s leads since %v", p.id, f.LedSince)
			}
			if want := map[bool]int{true: 2, false: 0}[leads]; len(f.Followers) != want {
				t.Errorf("%s has the followers %v", p.id, f.Followers)
			}
			for _, follower := range f.Followers {
				if follower.Last != f.Last || !follower.Voter || time.Since(follower.Heard) > 2*time.Second {
					t.Errorf("a follower of %d entries: %+v", f.Last, follower)
				}
			}
		}
		if h := l.host.Stats(); h.Answers.Count != 101 || h.Applied.Count == 0 || h.Applied.Count > l.group.Stats().Last || h.Damaged != 0 || h.Rebuilt != 0 {
			t.Errorf("the leader's host: %+v", h)
		}
		rest := without(ps, l)
		before := rest[0].group.Stats()
		l.kill()
		awaitLeading(t, rest)
		time.Sleep(5 * time.Second) // wait until both surviving nodes know the new leader
		if after := rest[0].group.Stats(); after.Elections <= before.Elections || after.Lately <= before.Lately {
			t.Errorf("%d elections, %d in the last hour; before the leader died %d and %d", after.Elections, after.Lately, before.Elections, before.Lately)
		}
	})
}

// A stopped follower's reported lag covers everything written after the stop.
func TestFollowerLagIsReported(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps := newWorld(t).startThree()
		l := awaitLeading(t, ps)
		mustPropose(t, l, configure)
		awaitEqual(t, ps)
		last := l.group.raft.LastIndex()
		if bytes, since := l.group.FollowerLag(last); bytes != 0 || !since.IsZero() {
			t.Errorf("a caught-up follower lacks %d bytes since %v", bytes, since)
		}
		without(ps, l)[0].kill()
		began := time.Now()
		pacedRange(t, l, padded, 1, 50)
		size := int64(50 * (len(padded(1)) + entryBytes))
		var behind int64
		for _, f := range l.group.Stats().Followers {
			behind = max(behind, f.Behind)
		}
		if behind < size*9/10 || behind > size*11/10 {
			t.Errorf("the furthest follower is %d bytes behind, want about %d", behind, size)
		}
		if bytes, since := l.group.FollowerLag(last); bytes < size*9/10 || bytes > size*11/10 || since.Sub(began).Abs() > 10*time.Millisecond {
			t.Errorf("it lacks %d bytes since %v, want about %d since %v", bytes, since, size, began)
		}
		if bytes, _ := l.group.FollowerLag(last + 40); bytes < size/10 || bytes > size*3/10 {
			t.Errorf("ten of fifty entries have %d of %d bytes", bytes, size)
		}
	})
}
