package meta

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

// maxSnapshotBytes limits the size of a snapshot that is read from another node.
const maxSnapshotBytes = 4 << 30

// fsm is the adapter between Raft and the state.
type fsm struct {
	committed func(e *pb.MetaEntry, index, term uint64) // called before the entry is applied
	finish    func(results []commandResult)             // called after the watchers have seen the entry
	restored  func(applied sessions)                    // called with the deduplication table of a restored snapshot
	reached   func(level uint64) error                  // called with the current cluster level, even if it has not changed
	refused   func(error)                               // called when the FSM stops applying entries; must not block
	self      mqttstate.Process                         // this process; watchers are told only about MQTT evictions that concern it
	events    *eventSource
	deletions *deletions
	progress  progress
	changed   atomic.Uint64 // index of the last applied command entry
	defined   definedIndex  // set before a change is visible in View
	logBytes  atomic.Int64  // cost of the entries since the last snapshot; see replayCost
	lastBytes atomic.Int64  // size of the last snapshot

	pair atomic.Pointer[pair.State] // state.pair, for readers that must not take mu; nil before the first entry

	revision  atomic.Uint64 // see MirrorStore.Revision; changed under mu
	preparing sync.Mutex    // held while the definitions are copied for a snapshot or an export; taken before mu

	definitionBytes atomic.Int64 // size of the definitions in the latest snapshot that this process took

	order      sync.Mutex // keeps calls to watchers in log order; taken before mu
	watchers   []func([]topology.Change)
	groups     []func([]GroupInfo)
	permitted  []func(user string)
	limited    []func(user string, limits map[string]int64)
	evicted    []func(mqttstate.Eviction)
	reassigned []func()
	paired     []func()

	mu     sync.RWMutex
	state  *state
	shrunk time.Time // when a node was last removed; it may still hold a lease, so changes wait until that must have expired
	halted error     // accessed only by Raft's FSM goroutine
}

// Apply is called by Raft for each committed entry. An unreadable entry stops the node, because skipping the entry would make this replica
// diverge.
func (f *fsm) Apply(l *raft.Log) any {
	var e pb.MetaEntry
	if err := decode(l.Data, &e); err != nil {
		panic(fmt.Sprintf("meta: cannot decode log entry %d: %v", l.Index, err))
	}
	if f.halted != nil {
		return nil
	}
	f.committed(&e, l.Index, l.Term)
	var before effort
	f.view(func(s *state) {
		before = s.effort()
		s.prepare(&e)
	})

	f.order.Lock()
	f.mu.Lock()
	forgotten := lastForgotten(f.state)
	eff := f.state.applyLog(l, &e, f.events)
	if lastForgotten(f.state) != forgotten {
		f.shrunk = time.Now()
	}
	f.defined.record(l.Index, &eff)
	if eff.affectsExport() {
		f.revision.Add(1)
	}
	f.pair.Store(f.state.pair)
	unsupported, after := f.state.unsupported, f.state.effort()
	f.mu.Unlock()
	f.logBytes.Add(replayCost(len(l.Data), before, after, &eff))
	if f.halt(unsupported) {
		f.order.Unlock()
		return nil
	}
	f.notify(eff)
	f.order.Unlock()
	f.events.flush()
	f.reach()

	f.progress.reach(l.Index)
	f.changed.Store(l.Index)
	f.finish(eff.results)
	return nil
}

func lastForgotten(s *state) string {
	if len(s.forgotten) == 0 {
		return ""
	}
	return s.forgotten[len(s.forgotten)-1]
}

// halt permanently stops the FSM if err is not nil, for example because an entry needs a newer Warren version. Skipping the entry is not
// safe, because later entries may depend on it.
func (f *fsm) halt(err error) bool {
	if err == nil {
		return false
	}
	if f.halted == nil {
		f.halted = err
		f.refused(err)
	}
	return true
}

// reach passes the current cluster level to the f.reached callback, and halts the FSM if the callback fails.
func (f *fsm) reach() {
	f.mu.RLock()
	at := f.state.level
	f.mu.RUnlock()
	f.halt(f.reached(at))
}

func (f *fsm) notify(eff effects) {
	if len(eff.changes) > 0 {
		for _, watch := range f.watchers {
			watch(eff.changes)
		}
		f.deletions.prune()
	}
	for _, user := range eff.permitted {
		for _, watch := range f.permitted {
			watch(user)
		}
	}
	f.notifyUserLimits(eff.limited)
	for _, e := range eff.evictions {
		if e.Process == f.self {
			for _, watch := range f.evicted {
				watch(e)
			}
		}
	}
	if eff.reassigned {
		for _, watch := range f.reassigned {
			watch()
		}
	}
	if eff.paired {
		for _, watch := range f.paired {
			watch()
		}
	}
	if eff.groups {
		for _, watch := range f.groups {
			watch(f.groupList())
		}
	}
}

// StoreConfiguration is called for each committed configuration entry. Raft does not pass these entries to Apply, so this method advances
// the applied index for them.
func (f *fsm) StoreConfiguration(index uint64, _ raft.Configuration) {
	if f.halted != nil {
		return
	}
	f.mu.Lock()
	f.state.applied = index
	f.mu.Unlock()
	f.progress.reach(index)
}

// Snapshot copies the state. Raft cannot apply entries during this call, so the slow encoding of the definitions and the MQTT state is
// left to pendingSnapshot.Persist.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if f.halted != nil {
		return nil, f.halted // refuse, because Raft would label the snapshot with an index that the halted state never applied
	}
	f.preparing.Lock()
	defer f.preparing.Unlock()
	f.mu.RLock()
	defer f.mu.RUnlock()
	appendDefinitions := f.state.topology.PrepareSnapshot()
	definitions := func() []byte {
		// Start with about the right capacity, because growing a large buffer by appending allocates five times its final size.
		b := appendDefinitions(make([]byte, 0, f.definitionBytes.Load()*9/8))
		f.definitionBytes.Store(int64(len(b)))
		return b
	}
	return pendingSnapshot{fsm: f, encode: f.state.prepareSnapshot(definitions), logBytes: f.logBytes.Load()}, nil
}

// Restore replaces the state.
func (f *fsm) Restore(from io.ReadCloser) error {
	b, err := io.ReadAll(io.LimitReader(from, maxSnapshotBytes))
	if err != nil {
		return fmt.Errorf("read snapshot: %w", err)
	}
	s, err := restoreState(b, f.state.known)
	if errors.Is(err, level.ErrUnknown) {
		f.halt(err)
	}
	if err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	f.lastBytes.Store(int64(len(b)))

	f.order.Lock()
	f.mu.Lock()
	if lastForgotten(s) != lastForgotten(f.state) {
		f.shrunk = time.Now()
	}
	evictions := s.mqtt.EvictedSince(f.state.mqtt, f.self)
	limited := usersWithLimits(f.state, s)
	s.topology.SetAppliedIndex(s.applied)
	s.topology.SetAnnouncedDeletions(f.deletions.has)
	paired := s.pair.Version != f.state.pair.Version
	f.state = s
	f.revision.Add(1)
	f.pair.Store(s.pair)
	f.defined.reset(s.applied)
	f.mu.Unlock()
	f.notify(effects{changes: s.topology.Contents(), groups: true, permitted: []string{""}, limited: limited, evictions: evictions,
		reassigned: true, paired: paired})
	f.order.Unlock()
	f.reach()

	f.progress.reach(s.applied)
	f.changed.Store(s.applied)
	f.restored(s.sessions)
	return nil
}

func (f *fsm) watch(w func([]topology.Change)) {
	f.order.Lock()
	defer f.order.Unlock()
	var contents []topology.Change
	f.view(func(s *state) { contents = s.topology.Contents() })
	w(contents)
	f.watchers = append(f.watchers, w)
}

func (f *fsm) groupList() (list []GroupInfo) {
	f.view(func(s *state) { list = s.sortedGroups() })
	return list
}

func (f *fsm) view(read func(*state)) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	read(f.state)
}

// progress lets goroutines wait for an index to be applied.
type progress struct {
	mu      sync.Mutex
	index   atomic.Uint64 // changed under mu
	reached chan struct{} // closed and cleared when index grows; nil if there are no waiters
}

func (p *progress) reach(index uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if index <= p.index.Load() {
		return
	}
	p.index.Store(index)
	if p.reached != nil {
		close(p.reached)
		p.reached = nil
	}
}

// await waits until index is applied or ctx is canceled, and returns the applied index.
func (p *progress) await(ctx context.Context, index uint64) uint64 {
	for {
		p.mu.Lock()
		applied := p.index.Load()
		if applied >= index {
			p.mu.Unlock()
			return applied
		}
		if p.reached == nil {
			p.reached = make(chan struct{})
		}
		reached := p.reached
		p.mu.Unlock()
		if !wait.On(ctx, reached) {
			return applied
		}
	}
}

func (p *progress) now() uint64 { return p.index.Load() }
