package meta

import (
	"errors"
	"fmt"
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

// openRaft starts this node's Raft instance. The node that forms the cluster starts as the only voter. Other nodes have no Raft
// configuration until the leader adds them.
func (m *Meta) openRaft() (*raft.Raft, error) {
	conf := raft.DefaultConfig()
	conf.LocalID = raft.ServerID(m.cfg.Self.ID)
	conf.HeartbeatTimeout, conf.ElectionTimeout = heartbeatTimeout, heartbeatTimeout
	conf.LeaderLeaseTimeout, conf.CommitTimeout = leaseTimeout, commitTimeout
	conf.MaxAppendEntries = maxAppend
	conf.ShutdownOnRemove = false
	conf.TrailingLogs = m.cfg.TrailingEntries
	conf.SnapshotThreshold = 1 << 40 // effectively disabled; Meta.snapshots triggers snapshots by log size
	conf.SnapshotInterval = time.Hour
	conf.NoLegacyTelemetry = true
	conf.Logger = peer.RaftLogger(m.log)

	st := m.cfg.Stores
	if m.bootstrap.forming() {
		if err := m.firstConfiguration(conf); err != nil {
			return nil, fmt.Errorf("form the meta group: %w", err)
		}
	}
	if m.bootstrap.standalonePending() {
		if err := m.onlyVoter(conf.LocalID); err != nil {
			return nil, fmt.Errorf("force recovery as a single-node cluster: %w", err)
		}
	}
	stable := &termguard.Store{StableStore: st.Stable, Failed: m.stalls.fail}
	r, err := raft.NewRaft(conf, replacing{m.fsm, st}, withEarlySend(st.Log, m.cfg.Transport), stable, st.Snapshots, m.cfg.Transport)
	stable.Arm()
	if err != nil {
		select {
		case err = <-m.refused: // prefer the FSM's error, because Raft reports only that it could not load a snapshot
		default:
			err = errors.Join(err, unreadable(st.Snapshots))
		}
		return nil, fmt.Errorf("open the meta group: %w", err)
	}
	if t, ok := m.cfg.Transport.(attacher); ok {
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
func (m *Meta) firstConfiguration(conf *raft.Config) error {
	st := m.cfg.Stores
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
