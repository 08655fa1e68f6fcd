package meta

import (
	"cmp"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/cluster/log/stable"
	"github.com/warrenmq/warren/cluster/security"
	pb "github.com/warrenmq/warren/proto"
)

// bootstrapStateKey is stored next to Raft's own keys in the stable store.
const bootstrapStateKey = "warren-ledger"

// bootstrapState is a node's persistent state outside the log. It records either the node's cluster or a promise. A promise permits another
// node, the candidate, to form a cluster. Apart from the running attempt, all state reaches the disk before it is reported to another node.
//
// These rules ensure that only one cluster ID is ever created:
//
//   - A candidate forms a cluster only if every other expected node has given a promise for the current attempt.
//   - A node refuses to promise if it has promised another candidate, is a candidate itself, or belongs to a cluster.
//     A node bound by a promise does not become a candidate. So if two candidates expect the same node, that node
//     blocks one of them.
//   - A promise is released when the candidate reports the end of its attempt. An ended attempt never forms a
//     cluster. Attempt numbers are prefixed with the process epoch, so they increase even across restarts.
//   - A promise is also released when a node with the candidate's name appears with a new data directory. In that
//     case, the attempt was lost with the old directory.
type bootstrapState struct {
	stable raft.StableStore
	epoch  uint64

	writing chan struct{} // held during every change, including the disk write; taken before mu

	mu      sync.Mutex
	stored  *pb.MetaLedger
	attempt uint64 // number of the latest attempt in this process epoch
	running bool   // whether the latest attempt is in progress or has succeeded
}

func openBootstrapState(stable raft.StableStore, epoch, known uint64) (*bootstrapState, error) {
	l := &bootstrapState{stable: stable, epoch: epoch, writing: make(chan struct{}, 1), stored: &pb.MetaLedger{}}
	kept, err := readBootstrapState(stable)
	if kept == nil {
		return l, err
	}
	l.stored = kept
	if err := level.Check("the data directory", l.stored.GetLevel(), known); err != nil {
		return nil, err
	}
	return l, nil
}

// readBootstrapState returns the stored state, or nil if there is none.
func readBootstrapState(store raft.StableStore) (*pb.MetaLedger, error) {
	b, err := store.Get([]byte(bootstrapStateKey))
	if (err != nil && err.Error() == stable.ErrNotFound.Error()) || (err == nil && len(b) == 0) {
		return nil, nil
	}
	kept := &pb.MetaLedger{}
	if err == nil {
		err = decode(b, kept)
	}
	if err != nil {
		return nil, fmt.Errorf("read the meta group's bootstrap state: %w", err)
	}
	return kept, nil
}

// store persists next. If the write fails, the in-memory state is unchanged. The caller must hold the write lock.
func (l *bootstrapState) store(next *pb.MetaLedger) error {
	if proto.Equal(next, l.stored) {
		return nil
	}
	b, err := encode(next)
	if err != nil {
		return err
	}
	if err := l.stable.Set([]byte(bootstrapStateKey), b); err != nil {
		return fmt.Errorf("write the meta group's bootstrap state: %w", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stored = next
	return nil
}

// lockWrites locks the state for writing and returns the unlock function.
func (l *bootstrapState) lockWrites() (unlock func()) {
	l.writing <- struct{}{}
	return func() { <-l.writing }
}

// setRunning records the latest attempt to form a cluster, and whether it is still running. The caller must hold the write lock.
func (l *bootstrapState) setRunning(attempt uint64, running bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.attempt, l.running = attempt, running
}

// current returns the stored state. A change replaces it, so the caller may read it without the lock.
func (l *bootstrapState) current() *pb.MetaLedger {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stored
}

func (l *bootstrapState) clusterID() string { return l.current().GetClusterId() }

// forming reports whether this node is forming or has formed the cluster. It is false on a node that joins.
func (l *bootstrapState) forming() bool { return l.current().GetForming() }

func (l *bootstrapState) promisedTo() string { return l.current().GetPromisedTo() }

// status fills in the bootstrap fields of a status response.
func (l *bootstrapState) status(s *pb.MetaStatusResponse) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s.ClusterId = l.stored.GetClusterId()
	s.Attempt = &pb.MetaAttempt{Epoch: l.epoch, Number: l.attempt}
	s.Candidate = l.running
}

// promise handles a candidate's request to be the only node that may form the cluster. A granted promise is stored before the reply.
func (l *bootstrapState) promise(candidate string, attempt *pb.MetaAttempt) (*pb.MetaPromiseResponse, error) {
	defer l.lockWrites()()
	refused := &pb.MetaPromiseResponse{ClusterId: l.stored.GetClusterId(), PromisedTo: l.stored.GetPromisedTo()}
	switch held := l.stored.GetPromisedTo(); {
	case candidate == "" || l.stored.GetClusterId() != "" || l.stored.GetLost() || l.running:
		return refused, nil
	case held != "" && (held != candidate || before(attempt, l.stored.GetAttempt())):
		return refused, nil
	}
	if err := l.store(&pb.MetaLedger{PromisedTo: candidate, Attempt: attempt}); err != nil {
		return nil, err
	}
	return &pb.MetaPromiseResponse{Granted: true}, nil
}

// release withdraws this node's promise to let a candidate form the cluster, once that attempt can no longer succeed. The candidate's
// status s must show that the attempt is over, or that the candidate has restarted with a new data directory.
func (l *bootstrapState) release(s *pb.MetaStatusResponse) error {
	defer l.lockWrites()()
	held := l.stored.GetAttempt()
	to := l.stored.GetPromisedTo()
	if to == "" || security.NodeName(s.GetServerId()) != security.NodeName(to) || s.GetClusterId() != "" {
		return nil
	}
	if s.GetServerId() != to {
		return l.store(&pb.MetaLedger{})
	}
	over := before(held, s.GetAttempt()) || (!before(s.GetAttempt(), held) && !s.GetCandidate())
	if !over {
		return nil
	}
	return l.store(&pb.MetaLedger{})
}

// try begins an attempt to form a cluster. It fails if the node already has a cluster, has promised to let another node form one, is
// already trying, or has lost its metadata.
func (l *bootstrapState) try() (*pb.MetaAttempt, bool) {
	defer l.lockWrites()()
	if l.running || l.stored.GetClusterId() != "" || l.stored.GetLost() || l.stored.GetPromisedTo() != "" {
		return nil, false
	}
	l.setRunning(l.attempt+1, true)
	return &pb.MetaAttempt{Epoch: l.epoch, Number: l.attempt}, true
}

// stop permanently abandons the current attempt to form a cluster.
func (l *bootstrapState) stop() {
	defer l.lockWrites()()
	l.setRunning(l.attempt, false)
}

// form records that this node's running attempt has formed the cluster with the given ID.
func (l *bootstrapState) form(clusterID string) error {
	defer l.lockWrites()()
	if !l.running || l.stored.GetClusterId() != "" || l.stored.GetPromisedTo() != "" {
		return fmt.Errorf("no attempt to form a cluster is in progress")
	}
	return l.store(&pb.MetaLedger{ClusterId: clusterID, Forming: true})
}

// join records that this node belongs to a cluster formed by another node.
func (l *bootstrapState) join(clusterID string) error {
	defer l.lockWrites()()
	if have := l.stored.GetClusterId(); have != "" && have != clusterID {
		return fmt.Errorf("this node belongs to cluster %s and cannot join cluster %s", have, clusterID)
	}
	next := &pb.MetaLedger{ClusterId: clusterID, Forming: l.stored.GetForming(), Level: l.stored.GetLevel(), Lost: l.stored.GetLost()}
	if next.Lost { // a node that lost its metadata may have found the wrong cluster; keep the ID in memory until it is accepted
		l.mu.Lock()
		defer l.mu.Unlock()
		l.stored = next
		return nil
	}
	return l.store(next)
}

// storeLevel records the cluster level, so that an older version refuses to start on this data directory.
func (l *bootstrapState) storeLevel(n uint64) error {
	defer l.lockWrites()()
	if n <= max(l.stored.GetLevel(), level.First) {
		return nil
	}
	next := proto.CloneOf(l.stored)
	next.Level = n
	return l.store(next)
}

// beginStandalone starts a forced recovery that turns this node into a single-node cluster. The cluster gets a new ID. Former members still
// have the old ID, so they are refused if they come back.
func (l *bootstrapState) beginStandalone(clusterID string) error {
	defer l.lockWrites()()
	next := proto.CloneOf(l.stored)
	next.ClusterId, next.Alone = clusterID, true
	return l.store(next)
}

// standalonePending reports whether a forced recovery has started but is not yet recorded in the log.
func (l *bootstrapState) standalonePending() bool { return l.current().GetAlone() }

// finishStandalone notes that the forced recovery is in the log.
func (l *bootstrapState) finishStandalone() error {
	defer l.lockWrites()()
	next := proto.CloneOf(l.stored)
	next.Alone = false
	return l.store(next)
}

// lost reports whether the node has lost its hard state and may still be a voter.
func (l *bootstrapState) lost() bool { return l.current().GetLost() }

// clearLost records that a node that lost its hard state has been demoted to a non-voter, and so may take part in Raft again.
func (l *bootstrapState) clearLost() error {
	defer l.lockWrites()()
	next := proto.CloneOf(l.stored)
	next.Lost = false
	return l.store(next)
}

func before(a, b *pb.MetaAttempt) bool {
	return cmp.Or(cmp.Compare(a.GetEpoch(), b.GetEpoch()), cmp.Compare(a.GetNumber(), b.GetNumber())) < 0
}
