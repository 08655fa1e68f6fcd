package peer

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/security"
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
	n.logOnce(slog.LevelWarn, text+"\x00"+who+"\x00"+why, text, who, why)
}

// handshakeFailed logs a failed handshake, rate-limited per peer. The error text is not part of the rate limit's key, because it may
// contain a time or a port that makes every repeat look new.
func (n *notices) handshakeFailed(who string, err error) {
	level, text := slog.LevelWarn, "TLS handshake failed; check that all nodes have the same cluster secret and valid cluster certificates"
	alert, _ := errors.AsType[*net.OpError](err)
	switch {
	case errors.Is(err, security.ErrOtherNode):
		level, text = slog.LevelInfo, "a different node answers at the peer's address, which is normal after a node or its disk was replaced"
	case alert != nil && alert.Op == "remote error": // only the peer knows the cause
		level, text = slog.LevelInfo, "TLS handshake failed because the peer rejected it; the peer logs the cause. This is normal after this node or its disk was replaced"
	}
	n.logOnce(level, text+"\x00"+who, text, who, err.Error())
}

// logOnce logs a line, unless a line with the same key was logged within noticeEvery.
func (n *notices) logOnce(level slog.Level, key, text, who, why string) {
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
		n.log.Log(context.Background(), level, text, "peer", who, "reason", why)
	}
}
