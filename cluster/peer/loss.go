package peer

import (
	"net"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/tcpsock"
)

// A path counts as lossy if it has lost lossyPercent of its packets within lossSeconds. The losses must be spread over lossySeconds
// different seconds, so that one short outage does not count.
const (
	lossSeconds  = 20
	lossySeconds = 4
	lossyPercent = 3
)

// lossMeter measures the packet loss on the direct path to a peer, from TCP's retransmissions.
type lossMeter struct {
	mu      sync.Mutex
	seconds []lossSample // oldest first

	// The link's socket, and its counters at the previous sample. Only the link's receiver uses them.
	socket   net.Conn
	previous tcpsock.Counters
}

type lossSample struct {
	began      time.Time
	sent, lost int64
}

// sample reads the counters of the link's socket. Call it only after a response: a stalled connection retransmits for other reasons.
func (m *lossMeter) sample(socket net.Conn) {
	now, ok := tcpsock.Count(socket)
	if !ok {
		return
	}
	if socket == m.socket {
		m.add(time.Now(), tcpsock.Counters{Sent: now.Sent - m.previous.Sent, Lost: now.Lost - m.previous.Lost})
	}
	m.socket, m.previous = socket, now
}

func (m *lossMeter) add(now time.Time, c tcpsock.Counters) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n := len(m.seconds); n == 0 || now.Sub(m.seconds[n-1].began) >= time.Second {
		m.seconds = append(m.seconds[max(0, n+1-lossSeconds):], lossSample{began: now})
	}
	last := &m.seconds[len(m.seconds)-1]
	last.sent += int64(c.Sent)
	last.lost += int64(int32(c.Lost))
}

// percent returns the recent loss, or 0 if the path does not count as lossy.
func (m *lossMeter) percent(now time.Time) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	var sent, lost, seconds int64
	for _, s := range m.seconds {
		if now.Sub(s.began) >= lossSeconds*time.Second {
			continue
		}
		sent, lost = sent+s.sent, lost+s.lost
		if s.lost > 0 {
			seconds++
		}
	}
	if seconds < lossySeconds || sent == 0 || 100*lost < lossyPercent*sent {
		return 0
	}
	return min(100, 100*lost/sent)
}
