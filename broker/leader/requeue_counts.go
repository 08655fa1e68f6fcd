package leader

import "github.com/warrenmq/warren/broker/internal/seqmap"

// RequeueCounts maps the sequence numbers of unacknowledged messages to their requeue counts. An edge keeps one for each subscription.
type RequeueCounts = seqmap.Map[uint32]
