package restore

import (
	"fmt"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// windowMapper maps a backed-up queue's deduplication windows to the corresponding windows in this cluster.
type windowMapper struct {
	definitions core.Definitions
	queue       *topology.Queue
	unmatched   int // number of message IDs whose window does not exist in this cluster
}

// partOf converts a backed-up window for this cluster. It returns the zero value if the cluster has no matching window.
func (m *windowMapper) partOf(w *backup.Window) queue.WindowPart {
	if w.ExchangeSerial != 0 && w.Exchange == "" { // skip the window of an exchange that had already stopped deduplicating when the backup was taken
		return queue.WindowPart{}
	}
	part := queue.WindowPart{Entries: w.Entries}
	m.definitions.View(func(t *topology.Topology) {
		if w.Exchange == "" {
			part.Settings = t.Deduplication(m.queue)
		} else if x := t.Exchange(m.queue.VHost, w.Exchange); x != nil {
			part.Exchange, part.Settings = x.Serial, x.Deduplication()
		}
	})
	if !part.Settings.Enabled() || part.Settings.Header != w.Header {
		m.unmatched += len(w.Entries) / queue.WindowEntryBytes
		return queue.WindowPart{}
	}
	return part
}

func (m *windowMapper) warning() string {
	if m.unmatched == 0 {
		return ""
	}
	return fmt.Sprintf("%d deduplication ID(s) were not restored, "+
		"because their queue or exchange does not deduplicate by the same header in this cluster", m.unmatched)
}
