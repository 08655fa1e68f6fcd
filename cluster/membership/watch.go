package membership

import (
	"context"
	"maps"
	"slices"

	"github.com/warrenmq/warren/internal/wait"
)

// EventKind is the type of a membership change.
type EventKind uint8

const (
	Joined  EventKind = iota + 1 // the member is new or has returned
	Updated                      // the member is alive and its metadata has changed
	Left                         // the member sent a leave notice and is gone
	Dead                         // the member has exited or is unreachable
)

// String returns the kind's name for logs.
func (k EventKind) String() string {
	switch k {
	case Joined:
		return "joined"
	case Updated:
		return "updated"
	case Left:
		return "left"
	case Dead:
		return "dead"
	}
	return "unknown"
}

// Event describes a change to another member and carries the member's new state. A node restart produces a Dead event for the old process,
// followed by a Joined event for the new process.
type Event struct {
	Kind   EventKind
	Member Member
}

// watcher is one subscriber to membership changes. Events are not queued, but computed by comparing the current state with the last
// reported state. A slow watcher can therefore miss intermediate states, but it always sees the final state.
type watcher struct {
	listener func(Event)
	seen     map[string]Member // live members as last reported; owned by the dispatching goroutine
}

// Watch calls listener once for each live member other than this node. After that, it calls listener for every change. The calls never
// overlap and happen only while Run is running. The listener may call Membership methods. After stop returns, no new call starts, but an
// earlier call may still be in progress.
func (m *Membership) Watch(listener func(Event)) (stop func()) {
	w := &watcher{listener: listener, seen: make(map[string]Member)}
	m.mu.Lock()
	m.watchers = append(m.watchers, w)
	m.mu.Unlock()
	m.table.notify()
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.watchers = slices.DeleteFunc(slices.Clone(m.watchers), func(o *watcher) bool { return o == w })
	}
}

// dispatch notifies the watchers until ctx ends.
func (m *Membership) dispatch(ctx context.Context) {
	for wait.On(ctx, m.table.changed) {
		now := m.table.others()
		for _, w := range m.watching() {
			w.notify(now)
		}
	}
}

func (m *Membership) watching() []*watcher {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.watchers[:len(m.watchers):len(m.watchers)]
}

// notify calls the listener with each change, ordered by ServerID.
func (w *watcher) notify(now map[string]entry) {
	ids := slices.AppendSeq(slices.Collect(maps.Keys(now)), maps.Keys(w.seen))
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		before, was := w.seen[id]
		e, known := now[id]
		is := known && e.member.Alive
		if was && (!is || e.member.Epoch != before.Epoch) {
			delete(w.seen, id)
			before.Alive = false
			kind := Dead
			if known && e.left && e.member.Epoch == before.Epoch {
				kind = Left
			}
			w.listener(Event{kind, before})
			was = false
		}
		if !is || (was && e.member == before) {
			continue
		}
		w.seen[id] = e.member
		kind := Joined
		if was {
			kind = Updated
		}
		w.listener(Event{kind, e.member})
	}
}
