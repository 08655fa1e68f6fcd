package node

import (
	"log/slog"
	"sync"
)

// flagShuttingDown is announced to peers together with the resource alarms (alarm.Kind). It means that the node is
// stopping and accepts no leadership.
const flagShuttingDown uint32 = 1 << 31

// peerShutdowns records, by ServerID, the nodes that have announced a shutdown and have not restarted yet.
type peerShutdowns struct {
	mu sync.Mutex
	of map[string]bool
}

func (e *peerShutdowns) note(serverID string, ends bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.of == nil {
		e.of = make(map[string]bool)
	}
	e.of[serverID] = ends
}

func (e *peerShutdowns) has(serverID string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.of[serverID]
}

// transferFailureLevel returns the log level for leadership that could not be transferred at shutdown. It is not a warning
// if the whole cluster is stopping.
func (n *Node) transferFailureLevel() slog.Level {
	for _, m := range n.members.Members() {
		if m.ID != n.self.Node && m.Alive && !n.shutdowns.has(m.ID) {
			return slog.LevelWarn
		}
	}
	return slog.LevelInfo
}
