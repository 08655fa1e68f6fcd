package peer

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/peer/memconn"
)

// led is a follower driven by the test, which acts as the leader. The follower's first entry is the configuration (index 1, term 1).
type led struct {
	*member
	t    *testing.T
	from *Transport
}

func startLed(t *testing.T) led {
	network := memconn.New()
	from := startNode(t, network, "a@1", 1).transports.Transport(1)
	t.Cleanup(func() { from.Close() })
	return led{t: t, from: from, member: startMember(t, startNode(t, network, "b@1", 1), 1, voters, raft.NewInmemStore(), func(c *raft.Config) {
		c.HeartbeatTimeout, c.ElectionTimeout = time.Hour, time.Hour
		c.TrailingLogs = 0
	})}
}

// take sends one entry per element of terms, starting at index prev+1. It reports whether the follower accepted the entries.
func (l led) take(term, prev, prevTerm, commit uint64, terms ...uint64) bool {
	l.t.Helper()
	r := &raft.AppendEntriesRequest{Term: term, PrevLogEntry: prev, PrevLogTerm: prevTerm, LeaderCommitIndex: commit}
	for i, term := range terms {
		r.Entries = append(r.Entries, &raft.Log{Index: prev + 1 + uint64(i), Term: term, Data: []byte{byte(term)}})
	}
	var resp raft.AppendEntriesResponse
	if err := l.from.AppendEntries("b@1", "b@1", r, &resp); err != nil {
		l.t.Fatalf("entries after %d: %v", prev, err)
	}
	synctest.Wait()
	return resp.Success
}

// wantApplied checks the terms of the applied entries.
func (l led) wantApplied(terms ...byte) {
	l.t.Helper()
	l.fsm.mu.Lock()
	defer l.fsm.mu.Unlock()
	var got []byte
	for _, data := range l.fsm.applied {
		got = append(got, data...)
	}
	if string(got) != string(terms) {
		l.t.Errorf("entries of the terms %d were applied, want %d", got, terms)
	}
}

// A follower must commit only entries that it has matched against the leader's log (Raft paper, figure 2).
func TestEmptyAppendDoesNotCommitUnmatchedEntriesFromAnEarlierTerm(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := startLed(t)
		f.take(2, 1, 1, 2, 2, 2, 2) // entries 3 and 4 are never committed
		if !f.take(3, 2, 2, 4) {
			t.Fatal("the probe was refused")
		}
		f.wantApplied(2)
		f.take(3, 2, 2, 4, 3, 3)
		f.wantApplied(2, 3, 3)
	})
}

// The leader misses some responses and resends old entries. The follower has already compacted them into a snapshot.
func TestLogMatchingSkipsAppliedEntries(t *testing.T) {
	for _, c := range []struct {
		name  string
		prev  uint64
		terms []uint64
		want  []byte
	}{
		{"a probe", 2, nil, []byte{2, 2, 2}},
		{"entries that it has applied", 2, []uint64{2}, []byte{2, 2, 2}},
		{"entries that go further", 2, []uint64{2, 2, 3, 3}, []byte{2, 2, 2, 3, 3}},
		{"entries that replace those after the snapshot", 4, []uint64{3}, []byte{2, 2, 2, 3}},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				f := startLed(t)
				f.take(2, 1, 1, 4, 2, 2, 2)
				f.fsm.slow = make(chan struct{})
				close(f.fsm.slow)
				must(t, f.raft.Snapshot().Error())
				f.take(2, 4, 2, 4, 2) // entry 5 is never committed
				if first, err := f.store.FirstIndex(); err != nil || first != 5 {
					t.Fatalf("the log begins with entry %d, %v", first, err)
				}
				if !f.take(3, c.prev, 2, 6, c.terms...) {
					t.Error("refused")
				}
				f.wantApplied(c.want...)
			})
		})
	}
}

func TestLogMatchingChecksUnappliedEntries(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := startLed(t)
		f.take(2, 1, 1, 2, 2, 2, 2)
		if f.take(4, 3, 3, 4, 4) {
			t.Error("an entry was accepted despite a mismatched previous term")
		}
		if f.take(3, 1, 1, 2, 2) {
			t.Error("a deposed leader's request succeeded")
		}
		f.wantApplied(2)
	})
}
