package management

import (
	"cmp"

	"github.com/warrenmq/warren/broker/queue"
)

// deduplicationJSON is the effective deduplication of a queue or exchange.
type deduplicationJSON struct {
	State  string `json:"state"`         // "on", or "needs_opt_in" if the argument is from before level 3
	TTL    uint32 `json:"ttl,omitempty"` // ms
	Size   uint32 `json:"size,omitempty"`
	Header string `json:"header,omitempty"`
}

// showDeduplication returns nil if deduplication is off.
func showDeduplication(d queue.Deduplication, awaitsOptIn bool) *deduplicationJSON {
	switch {
	case d.Enabled():
		return &deduplicationJSON{"on", d.TTL, d.Size, cmp.Or(d.Header, queue.DeduplicationHeader)}
	case awaitsOptIn:
		return &deduplicationJSON{State: "needs_opt_in"}
	}
	return nil
}
