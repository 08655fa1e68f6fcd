package group

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/log"
)

// Stats are the statistics of a replica, for monitoring. Reading them never waits for an apply, a disk write or
// the network.
type Stats struct {
	Group     uint64
	Leading   bool
	Leader    string // ServerID; empty if unknown
	Term      uint64
	Elections uint64 // number of new terms since the replica was opened
	Lately    uint64 // number of elections seen by this replica in the last hour
	Last      uint64 // last log index
	Committed uint64
	Applied   uint64
	LedSince  time.Time     // when this node became leader; zero on a follower
	Contact   time.Time     // time of the last contact with the leader; zero on the leader or before any contact
	Pending   int           // number of local proposals awaiting a result
	Latency   time.Duration // propose-to-apply time of the last completed batch, or 0

	Backlogged time.Duration // how long this replica has led with at least 1 MiB of uncommitted proposals

	Snapshot      uint64 // index of the newest snapshot; 0 if there is none
	SnapshotBytes int
	SnapshotAt    time.Time // zero if the snapshot was taken before the replica was opened

	Followers []Follower // the other members, sorted by ServerID; set only on the leader
}

// Follower is the leader's view of another member's log.
type Follower struct {
	ServerID string
	Voter    bool
	Last     uint64    // last log index reported by the follower
	Behind   int64     // estimated size of the follower's missing entries, in bytes
	Heard    time.Time // time of the follower's last response, or zero
}

// ApplyTime returns how long this replica has spent applying entries since it was opened.
func (g *Group) ApplyTime() time.Duration { return time.Duration(g.fsm.busy.Load()) }

// backlogMeter measures saturation by the disks or the network, which costs no CPU time.
type backlogMeter struct {
	bytes, time atomic.Int64
	settled     time.Time // when the latest proposal of a backlog got its result
}

func (b *backlogMeter) settle(p *proposal) {
	if b.bytes.Add(-p.bytes)+p.bytes >= 1<<20 {
		b.time.Add(int64(min(time.Since(p.at), time.Since(b.settled))))
		b.settled = time.Now()
	}
}

// Stats returns the statistics of this replica.
func (g *Group) Stats() Stats {
	f := Stats{
		Group: g.id, Leading: g.raft.State() == raft.Leader, Leader: g.Leader(),
		Term: g.raft.CurrentTerm(), Last: g.raft.LastIndex(), Committed: g.raft.CommitIndex(), Applied: g.raft.AppliedIndex(),
		Pending: len(g.proposals), Latency: g.Latency(), Backlogged: time.Duration(g.backlog.time.Load()),
	}
	g.elections.recordTerm(f.Term)
	f.Elections = g.elections.terms.Load()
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

// FollowerLag returns a follower's lag, given the follower's last log index. The results are the estimated size of the missing entries and
// the append time of the first missing entry (zero if unknown). FollowerLag may read from disk.
func (g *Group) FollowerLag(last uint64) (bytes int64, since time.Time) {
	if last >= g.raft.LastIndex() {
		return 0, since
	}
	first, err := g.entries.FirstIndex()
	var next raft.Log
	if err == nil {
		err = g.entries.GetLog(max(first, last+1), &next) // if the first missing entry is truncated, use the oldest one left
	}
	if err != nil {
		g.logger.Debug("cannot determine the age of a log entry", "index", last+1, "error", err)
	}
	return g.growth.behind(last), next.AppendedAt
}

// HostStats are the combined statistics of all replicas on a node.
type HostStats struct {
	Damaged int           // number of corrupt replicas, closed and awaiting resynchronization
	Rebuilt uint64        // number of replicas rebuilt since the process started
	Answers log.Histogram // time from proposal to apply, for batches proposed on this node
	Applied log.Histogram // time that local replicas took to apply each batch of committed entries

	Segments SegmentRepairStats
}

// Stats returns the combined statistics of all replicas.
func (h *Host) Stats() HostStats {
	return HostStats{
		Damaged: len(h.CorruptReplicas()), Rebuilt: h.rebuilt.Load(), Answers: h.answers.Histogram(), Applied: h.applied.Histogram(),
		Segments: h.archives.RepairStats(),
	}
}

// Digest summarizes the state of one replica. Replicas that have applied the same entries have equal digests.
type Digest struct {
	ID      uint64 `json:"id"`
	Last    uint64 `json:"last"` // last applied index
	Level   uint64 `json:"level"`
	Hash    uint64 `json:"hash,string"`
	Batches uint64 `json:"batches"` // publish batches applied since the cluster level that introduced this counter
}

// Digest hashes the whole state. No entry is applied meanwhile.
func (g *Group) Digest() Digest {
	d := Digest{ID: g.id}
	g.fsm.locked(func(s *queue.State) {
		d.Last, d.Level, d.Hash, d.Batches = g.fsm.last, s.Level(), s.Hash(), s.Batches()
	})
	return d
}

// elections counts the elections of the last hour, in one bucket per minute.
type elections struct {
	terms  atomic.Uint64 // the number of terms since the replica was opened; terms skip numbers after a restart
	latest atomic.Uint64 // the latest of those terms

	mu      sync.Mutex
	term    uint64 // term of the last known leader; 0 if none was seen yet
	minutes [60]struct {
		number int64 // minutes since the Unix epoch
		held   uint64
	}
}

// recordTerm counts the replica's current term, if it is new.
func (e *elections) recordTerm(term uint64) {
	if latest := e.latest.Load(); term > latest && e.latest.CompareAndSwap(latest, term) {
		e.terms.Add(1)
	}
}

// recordLeader records that a term has a leader. The first observed leader does not count as an election, because that leader may have been
// elected long ago.
func (e *elections) recordLeader(term uint64, now time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.term != 0 && term > e.term {
		number := now.Unix() / 60
		m := &e.minutes[number%int64(len(e.minutes))]
		if m.number != number {
			m.number, m.held = number, 0
		}
		m.held++
	}
	e.term = max(e.term, term)
}

// lastHour returns the number of elections in the last hour.
func (e *elections) lastHour(now time.Time) (n uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	before := now.Unix()/60 - int64(len(e.minutes))
	for i := range e.minutes {
		if e.minutes[i].number > before {
			n += e.minutes[i].held
		}
	}
	return n
}

// observe counts the elections that r sees from now on.
func (e *elections) observe(r *raft.Raft) {
	e.latest.Store(r.CurrentTerm())
	r.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		e.recordTerm(o.Raft.CurrentTerm())
		if leader, ok := o.Data.(raft.LeaderObservation); ok && leader.LeaderID != "" {
			e.recordLeader(o.Raft.CurrentTerm(), time.Now())
		}
		return false // the filter is used only as a callback; false keeps Raft from sending the observation to a channel
	}))
}
