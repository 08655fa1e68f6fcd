package deadletter

import (
	"encoding/binary"
	"fmt"

	"github.com/warrenmq/warren/broker/internal/refusal"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

// countLoop counts a message that keeps coming back to the queue whose consumers fail on it. Cycle detection allows that, because it is how
// applications retry through a delay queue.
func (r *Router) countLoop(s *queue.Settings, reason queue.Reason, l *Letter) {
	if r.cfg.Stats == nil || (reason != queue.Rejected && reason != queue.DeliveryLimited) {
		return
	}
	if n := l.Deaths[0].count(); n > refusal.MaxRetries {
		k := refusal.Key{Kind: refusal.Retry, Reason: refusal.Rejected, VHost: s.VHost, Queue: s.Name}
		r.cfg.Stats.Refusals.Add(k, 1, fmt.Sprint(n), refusal.Client{})
	}
}

// count returns how often the queue has dead-lettered the message for this reason.
func (d *Death) count() uint64 {
	fields, err := wire.SplitTable(d.entry[1:])
	if err != nil {
		return 0
	}
	if value := countField(fields); value != nil {
		return binary.BigEndian.Uint64(value)
	}
	return 0
}

// countField returns the eight bytes of an x-death entry's count, or nil.
func countField(fields []wire.Entry) []byte {
	for _, f := range fields {
		if f.Key == "count" && len(f.Value) == 9 && f.Value[0] == 'l' {
			return f.Value[1:]
		}
	}
	return nil
}
