package peer

import (
	"log/slog"
	"sync"
	"time"
)

const (
	noticeEvery = 10 * time.Minute // minimum interval between identical log messages
	noticeLimit = 1024             // maximum number of remembered messages; a full set is cleared
)

// notices suppresses repeated log messages about a peer.
type notices struct {
	log  *slog.Logger
	mu   sync.Mutex
	seen map[string]time.Time
}

func newNotices(log *slog.Logger) *notices {
	return &notices{log: log, seen: make(map[string]time.Time)}
}

func (n *notices) warn(text, who, why string) {
	n.warnOnce(text+"\x00"+who+"\x00"+why, text, who, why)
}

// handshakeFailed logs a failed handshake, rate-limited per peer. The error text is not part of the rate limit's key, because it may
// contain a time or a port that makes every repeat look new.
func (n *notices) handshakeFailed(who string, err error) {
	const text = "TLS handshake failed; check that all nodes have the same cluster secret and valid cluster certificates"
	n.warnOnce(text+"\x00"+who, text, who, err.Error())
}

// warnOnce logs a warning, unless a warning with the same key was logged within noticeEvery.
func (n *notices) warnOnce(key, text, who, why string) {
	now := time.Now()
	n.mu.Lock()
	last, known := n.seen[key]
	fresh := !known || now.Sub(last) >= noticeEvery
	if fresh {
		if len(n.seen) >= noticeLimit {
			clear(n.seen)
		}
		n.seen[key] = now
	}
	n.mu.Unlock()
	if fresh {
		n.log.Warn(text, "peer", who, "reason", why)
	}
}
