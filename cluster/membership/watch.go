package membership

import (
	"context"
	"maps"
	"slices"
)

// EventKind is the type of a membership change.
type EventKind uint8

const (
	Joined  EventKind = iota + 1 // the member is new or has returned
	Updated                      // the member is alive and its metadata has changed
	Left                         // it sent a leave notice and is gone
	Dead                         // it is gone, or cannot be reached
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

// Event describes a change to another member, with its state after the change. When a node restarts, Dead for the old
// process comes before Joined for the new one.
type Event struct {
	Kind   EventKind
	Member Member
}

// watcher receives the differences between the state that it last saw and the current state. A slow watcher misses
// intermediate states but never the final one, and no events queue up.
type watcher struct {
	listener func(Event)
	seen     map[string]Member // live members; owned by the dispatching goroutine
}

// Watch calls listener for each live member except this node, and then for every change. Calls are made one at a time and
// only while Run is running. listener may call Membership methods. After stop returns, a call in progress may still finish,
// but no new call starts.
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
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.table.changed:
		}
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
