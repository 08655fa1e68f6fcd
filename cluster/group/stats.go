package group

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
)

// Figures are the statistics of a replica, for monitoring. Reading them never waits for an apply, a disk write or
// the network.
type Figures struct {
	Group     uint64
	Leading   bool
	Leader    string // ServerID; "": none is known
	Term      uint64
	Elections uint64 // terms that have begun since the replica was opened here
	Lately    uint64 // elections of the last hour, as this replica has seen them
	Last      uint64 // entry of the log's end
	Committed uint64
	Applied   uint64
	LedSince  time.Time     // when this node began to lead; zero when it does not
	Contact   time.Time     // when the leader was last heard of; zero when leading, or never
	Pending   int           // batches proposed here that have no answer yet
	Latency   time.Duration // from proposing to applying the last of them that has one; 0: none has

	Snapshot      uint64 // entry up to which the newest snapshot goes; 0: there is none
	SnapshotBytes int
	SnapshotAt    time.Time // zero: before the replica was opened here

	Followers []Follower // of the leader alone: the other members, by ServerID
}

// Follower is what a leader knows of another member's log.
type Follower struct {
	ServerID string
	Voter    bool
	Last     uint64    // entry of its end, as it said last
	Behind   int64     // about how many bytes of entries it has not
	Heard    time.Time // when that was; zero: not yet
}

// Figures returns the statistics of this replica.
func (g *Group) Figures() Figures {
	f := Figures{
		Group: g.id, Leading: g.raft.State() == raft.Leader, Leader: g.Leader(),
		Term: g.raft.CurrentTerm(), Last: g.raft.LastIndex(), Committed: g.raft.CommitIndex(), Applied: g.raft.AppliedIndex(),
		Pending: len(g.proposals), Latency: g.Latency(),
	}
	f.Elections = f.Term - min(g.openedIn, f.Term)
	f.Lately = g.elections.lastHour(time.Now())
	if since := g.ledSince.Load(); since != 0 {
		f.LedSince = time.Unix(0, since)
	}
	f.Snapshot, f.SnapshotBytes, f.SnapshotAt = g.growth.snapshot()
	if !f.Leading {
		f.Contact = g.raft.LastContact()
		return f
	}
	conf := g.raft.GetConfiguration()
	if conf.Error() != nil {
		return f
	}
	for _, s := range conf.Configuration().Servers {
		if string(s.ID) == g.host.cfg.Self {
			continue
		}
		last, heard := g.transport.LastIndex(string(s.ID))
		f.Followers = append(f.Followers, Follower{ServerID: string(s.ID), Voter: s.Suffrage == raft.Voter, Last: last, Behind: g.growth.behind(last), Heard: heard})
	}
	return f
}

// Lacks says what a follower lacks whose log ends with an entry: about how many bytes, and since when
// the first of it is there, zero when that is not known. It may read from disk.
func (g *Group) Lacks(last uint64) (bytes int64, since time.Time) {
	if last >= g.raft.LastIndex() {
		return 0, since
	}
	first, err := g.entries.FirstIndex()
	var next raft.Log
	if err == nil {
		err = g.entries.GetLog(max(first, last+1), &next) // what was released is older still
	}
	if err != nil {
		g.logger.Debug("cannot determine the age of a log entry", "index", last+1, "error", err)
	}
	return g.growth.behind(last), next.AppendedAt
}

// HostFigures are the combined statistics of all replicas on a node.
type HostFigures struct {
	Damaged int           // corrupt replicas that are closed until they can resynchronize
	Rebuilt uint64        // replicas reopened to resynchronize since the process started
	Answers log.Histogram // how long batches that were proposed here took until they were applied
	Applied log.Histogram // how long replicas here took to apply what was committed together
}

// Figures returns the combined statistics of all replicas.
func (h *Host) Figures() HostFigures {
	return HostFigures{Damaged: len(h.Damaged()), Rebuilt: h.rebuilt.Load(), Answers: h.answers.Histogram(), Applied: h.applied.Histogram()}
}
