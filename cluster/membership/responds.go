package membership

import (
	"context"
	"time"
)

const (
	pingAttempts = 3 // tolerates a lost packet
	pingSpacing  = 100 * time.Millisecond
)

// gossipAddr is a host:port as a net.Addr.
type gossipAddr string

func (gossipAddr) Network() string  { return "udp" }
func (a gossipAddr) String() string { return string(a) }

// Responds pings a member and reports whether it answers. The result is false if the member is leaving. The call takes at most 700 ms and
// does not affect the member's state in gossip.
func (m *Membership) Responds(ctx context.Context, id string) bool {
	list := m.list.Load()
	member, known := m.table.member(id)
	if list == nil || !known {
		return false
	}
	answers := make(chan bool, pingAttempts)
	for i := range pingAttempts {
		ping := time.AfterFunc(time.Duration(i)*pingSpacing, func() {
			_, err := list.Ping(nodeName(id, member.Epoch), gossipAddr(member.GossipAddr))
			answers <- err == nil
		})
		defer ping.Stop()
	}
	answered := false
	for range pingAttempts { // keep waiting after an answer: the member may be stopping, and its leave notice needs time to arrive
		select {
		case ok := <-answers:
			answered = answered || ok
		case <-ctx.Done():
			return false
		}
	}
	return answered && !m.table.others()[id].left
}
