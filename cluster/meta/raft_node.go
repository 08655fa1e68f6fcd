package meta

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/erasedlog"
	"github.com/warrenmq/warren/cluster/internal/storedlog"
	"github.com/warrenmq/warren/cluster/internal/termguard"
	"github.com/warrenmq/warren/cluster/meta/internal/diskmonitor"
	"github.com/warrenmq/warren/cluster/meta/internal/transport"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	heartbeatTimeout   = time.Second
	leaseTimeout       = time.Second // must exceed the 400 ms between heartbeat batches (see peer.link)
	commitTimeout      = time.Second // only a fallback: the leader normally tells followers of each commit at once (package notice)
	leaderPollInterval = 100 * time.Millisecond
	maxAppend          = 64 // maximum entries per request; an entry holds up to 256 KiB
)

// raftNode owns this node's Raft instance. It opens the instance, reports the leader, and compacts the log.
type raftNode struct {
	cfg       *Config
	log       *slog.Logger
	fsm       *fsm
	bootstrap *bootstrapState
	stalls    *diskmonitor.Monitor
	transport transport.Complete

	raft    atomic.Pointer[raft.Raft] // nil until the instance is open
	calls   calls
	refused chan error // receives an error if this Warren version cannot continue; the error stops Run
}

// openRaft starts this node's Raft instance. The node that forms the cluster starts as the only voter. Other nodes have no Raft
// configuration until the leader adds them.
func (rn *raftNode) openRaft() (*raft.Raft, error) {
	conf := raft.DefaultConfig()
	conf.LocalID = raft.ServerID(rn.cfg.Self.ID)
	conf.HeartbeatTimeout, conf.ElectionTimeout = heartbeatTimeout, heartbeatTimeout
	conf.LeaderLeaseTimeout, conf.CommitTimeout = leaseTimeout, commitTimeout
	conf.MaxAppendEntries = maxAppend
	conf.ShutdownOnRemove = false
	conf.TrailingLogs = rn.cfg.TrailingEntries
	conf.SnapshotThreshold = 1 << 40 // effectively disabled; raftNode.snapshots triggers snapshots by log size
	conf.SnapshotInterval = time.Hour
	conf.NoLegacyTelemetry = true
	conf.Logger = peer.RaftLogger(rn.log)

	st := rn.cfg.Stores
	if rn.bootstrap.forming() {
		if err := rn.firstConfiguration(conf); err != nil {
			return nil, fmt.Errorf("form the meta group: %w", err)
		}
	}
	if rn.bootstrap.standalonePending() {
		if err := rn.onlyVoter(conf.LocalID); err != nil {
			return nil, fmt.Errorf("force recovery as a single-node cluster: %w", err)
		}
	}
	stable := &termguard.Store{StableStore: st.Stable, Failed: rn.stalls.Fail}
	r, err := raft.NewRaft(conf, replacing{rn.fsm, st}, earlySendLog{st.Log, rn.transport}, stable, st.Snapshots, rn.cfg.Transport)
	stable.Arm()
	if err != nil {
		select {
		case err = <-rn.refused: // prefer the FSM's error, because Raft reports only that it could not load a snapshot
		default:
			err = errors.Join(err, storedlog.Unreadable(st.Snapshots))
		}
		return nil, fmt.Errorf("open the meta group: %w", err)
	}
	votes := &erasedlog.Guard{StableStore: st.Stable, Erased: true, Raft: rn.raft.Load} // a voter's log is empty only if it was lost
	rn.transport.Attach(r, erasedlog.Log{LogStore: st.Log, Guard: votes})
	return r, nil
}

// firstConfiguration writes the group's first entry if it is missing, and is safe to repeat after a crash. It replaces
// raft.BootstrapCluster, which refuses to run again after a crash between storing the term and storing the entry.
func (rn *raftNode) firstConfiguration(conf *raft.Config) error {
	st := rn.cfg.Stores
	last, err := st.Log.LastIndex()
	if err != nil || last > 0 {
		return err
	}
	if snaps, err := st.Snapshots.List(); err != nil || len(snaps) > 0 {
		return err
	}
	first := raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: conf.LocalID, Address: raft.ServerAddress(conf.LocalID)}}}
	if err := st.Stable.SetUint64([]byte("CurrentTerm"), 1); err != nil {
		return err
	}
	return st.Log.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(first)})
}

// Leader returns the ServerID of the meta leader, or "" if this node knows of no leader.
func (rn *raftNode) Leader() string {
	if rn.raft.Load() == nil {
		return ""
	}
	return rn.transport.Leader() // ask the transport, because Raft's view of the leader goes stale during a disk stall
}

// leads returns the Raft instance if this node is the leader. It fails on any other node, and on a leader that has stepped down after a
// disk stall.
func (rn *raftNode) leads() (*raft.Raft, error) {
	r := rn.raft.Load()
	if r == nil || r.State() != raft.Leader || rn.Leader() != rn.cfg.Self.ID {
		return nil, errNotLeader
	}
	return r, nil
}

// leaderTerm returns the Raft instance and the current term, or an error if this node is not the leader.
func (rn *raftNode) leaderTerm() (*raft.Raft, uint64, error) {
	r := rn.raft.Load()
	if r == nil {
		return nil, 0, errNotLeader
	}
	term := r.CurrentTerm()
	if r.State() != raft.Leader || r.CurrentTerm() != term {
		return nil, 0, errNotLeader
	}
	return r, term, nil
}

// cancelWhenDeposed aborts a call to the given leader, using cancel, once this node learns of another leader. It blocks until ctx ends.
func (rn *raftNode) cancelWhenDeposed(ctx context.Context, cancel context.CancelFunc, leader string) {
	for wait.Sleep(ctx, leaderPollInterval) {
		if now := rn.Leader(); now != leader && now != "" {
			cancel()
		}
	}
}

func (rn *raftNode) registered() (ok bool) {
	rn.fsm.view(func(s *state) {
		ok = s.clusterID != "" && !rn.bootstrap.standalonePending() && s.nodes[rn.cfg.Self.ID].Epoch == rn.cfg.Self.Epoch
	})
	return ok
}

// reached records the cluster level in the data directory.
func (rn *raftNode) reached(n uint64) error {
	if err := rn.bootstrap.storeLevel(n); err != nil {
		return fmt.Errorf("store the cluster level: %w", err)
	}
	return nil
}

// refuse makes Run return err.
func (rn *raftNode) refuse(err error) { wait.TrySend(rn.refused, err) }

func isNotLeader(err error) bool {
	return errors.Is(err, errNotLeader) || errors.Is(err, raft.ErrNotLeader)
}

// calls tracks in-flight Raft requests, so that shutdown can wait for them before stopping Raft. If Raft stopped first, a request that is
// committed but not yet applied would hang forever. The wait is bounded: a leader with a majority commits the requests, and a leader
// without one steps down when its lease ends, which fails them.
type calls struct {
	mu    sync.Mutex
	ended bool
	open  sync.WaitGroup
}

// do sends a request and waits for its result. Once c.end has been called, it returns raft.ErrRaftShutdown.
func (c *calls) do(request func() raft.Future) error {
	c.mu.Lock()
	if c.ended {
		c.mu.Unlock()
		return raft.ErrRaftShutdown
	}
	c.open.Add(1)
	c.mu.Unlock()
	defer c.open.Done()
	return request().Error()
}

// end rejects new requests and waits for the in-flight requests to complete.
func (c *calls) end() {
	c.mu.Lock()
	c.ended = true
	c.mu.Unlock()
	c.open.Wait()
}

// cachedEntries is the number of recent entries kept in memory. Raft reads a new entry twice for each follower, and decoding it from BoltDB
// is slow. A few entries are enough, because the leader commits one at a time.
const cachedEntries = 4

// earlySendLog makes the disk syncs of the leader and its followers overlap. Only Raft may write to it.
type earlySendLog struct {
	raft.LogStore
	transport transport.Complete
}

func (l earlySendLog) StoreLogs(entries []*raft.Log) error {
	l.transport.SendEarly(entries)
	return l.LogStore.StoreLogs(entries)
}
