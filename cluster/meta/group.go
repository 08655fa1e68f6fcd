package meta

import (
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/termguard"
	"github.com/warrenmq/warren/cluster/peer"
)

const (
	heartbeatTimeout = time.Second
	leaseTimeout     = time.Second // must exceed the 400 ms between heartbeat batches (see peer.link)
	commitTimeout    = time.Second // only a fallback: the leader normally tells followers of each commit at once (notice.go)
	maxAppend        = 64          // maximum entries per request; an entry holds up to 256 KiB
)

// attacher is a transport that needs access to its Raft instance. It uses the instance to maintain the Raft lease, and to start a fast
// failover election when the leader's process exits.
type attacher interface {
	Attach(*raft.Raft, raft.LogStore)
}

// raftNode owns this node's Raft instance. It opens the instance, reports the leader, and compacts the log.
type raftNode struct {
	cfg       *Config
	log       *slog.Logger
	fsm       *fsm
	bootstrap *bootstrapState
	stalls    *stallDetector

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
	stable := &termguard.Store{StableStore: st.Stable, Failed: rn.stalls.fail}
	r, err := raft.NewRaft(conf, replacing{rn.fsm, st}, withEarlySend(st.Log, rn.cfg.Transport), stable, st.Snapshots, rn.cfg.Transport)
	stable.Arm()
	if err != nil {
		select {
		case err = <-rn.refused: // prefer the FSM's error, because Raft reports only that it could not load a snapshot
		default:
			err = errors.Join(err, unreadable(st.Snapshots))
		}
		return nil, fmt.Errorf("open the meta group: %w", err)
	}
	if t, ok := rn.cfg.Transport.(attacher); ok {
		t.Attach(r, st.Log)
	}
	return r, nil
}

// unreadable returns the errors from opening each snapshot.
func unreadable(s raft.SnapshotStore) error {
	taken, err := s.List()
	for _, t := range taken {
		_, content, one := s.Open(t.ID)
		if one == nil {
			content.Close()
		}
		err = errors.Join(err, one)
	}
	return err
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
	first := raft.Configuration{Servers: []raft.Server{{
		Suffrage: raft.Voter, ID: conf.LocalID, Address: raft.ServerAddress(conf.LocalID),
	}}}
	if err := st.Stable.SetUint64([]byte("CurrentTerm"), 1); err != nil {
		return err
	}
	return st.Log.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(first)})
}
