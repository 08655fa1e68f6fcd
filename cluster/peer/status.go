package peer

import (
	"errors"
	"fmt"
	"math"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/internal/linkfault"
	pb "github.com/warrenmq/warren/proto"
)

// Delays holds a node's recent wait times for each resource. Zero means unknown.
type Delays struct{ CPU, Disk, Network time.Duration }

// LinkStatus describes the link to one peer.
type LinkStatus struct {
	Healthy   bool          // whether the link is up and the peer responds within slowTimeout
	RoundTrip time.Duration // round-trip time of the latest heartbeat batch
	Delays    Delays        // delays last reported by the peer
	Relayed   bool          // whether the link needs a relay, because the direct path does not work

	Fault   linkfault.Fault // what is wrong with the direct path; with linkfault.PacketLoss, the link may still be healthy
	Failing time.Duration   // how long the link has been unhealthy on every path
	Inbound bool            // whether the peer's own link to this node works
	Epoch   uint64          // the process epoch of the peer on the latest link

	Unanswered time.Duration // like Failing, but late responses count as progress
	OneWay     time.Duration // for a healthy link, how long the peer's own link has been silent
}

// ReportDelays sets the delays that this node includes in its heartbeat responses.
func (cs *Conns) ReportDelays(d Delays) {
	cs.delays.Store(&pb.RaftDelays{CpuNanos: int64(d.CPU), DiskNanos: int64(d.Disk), NetworkNanos: int64(d.Network)})
}

// LinkStatus returns the status of the link to a peer, or the zero value if there is no link.
func (cs *Conns) LinkStatus(serverID string) LinkStatus {
	c := cs.find(serverID)
	if c == nil {
		return LinkStatus{}
	}
	s := c.link.status()
	s.Relayed, s.Epoch = c.needsRelay.Load(), c.epoch.Load()
	s.Inbound = c.heard.within(pingInterval + slowTimeout)
	s.Unanswered = min(s.Failing, c.answered.age())
	if d := c.relapses.lasting(); d > 0 {
		s.Healthy, s.Failing, s.Unanswered = false, d, d
	}
	if s.Healthy && !s.Inbound {
		s.OneWay = min(c.heard.age(), c.cameUp.age())
	}
	if f := c.fault(s.Healthy); f != nil {
		s.Fault = *f
	}
	return s
}

func (l *link) status() LinkStatus {
	l.mu.Lock()
	defer l.mu.Unlock()
	d := l.peerDelays
	s := LinkStatus{
		Healthy: l.failing.IsZero(), RoundTrip: l.roundTrip,
		Delays: Delays{CPU: time.Duration(d.GetCpuNanos()), Disk: time.Duration(d.GetDiskNanos()), Network: time.Duration(d.GetNetworkNanos())},
	}
	if !s.Healthy {
		s.Failing = time.Since(l.failing)
	}
	return s
}

// fault returns the best explanation for the state of the direct path, or nil.
func (c *conn) fault(healthy bool) *linkfault.Fault {
	f := c.directFault.Load()
	if healthy && c.relayID() == direct {
		f = nil
	}
	if f == nil && !healthy {
		f = c.refusal.Load()
	}
	if f == nil && c.relapses.lasting() > 0 {
		f = c.faultOf(errStalls)
	}
	if loss := c.loss.percent(time.Now()); loss > 0 && (f == nil || f.Cause.Silent()) {
		return c.faultOf(fmt.Errorf("%w: %d%% in the last %d s", errPacketLoss, loss, lossSeconds))
	}
	return f
}

var (
	errNoAddress  = errors.New("no address is known")
	errPacketLoss = errors.New("retransmitted TCP segments")
)

// faultOf describes an error of the direct path. It returns nil if err is nil.
func (c *conn) faultOf(err error) *linkfault.Fault {
	if err == nil {
		return nil
	}
	address, _ := c.conns.cfg.Resolver.Address(c.id)
	return &linkfault.Fault{Cause: causeOf(err), Address: address, Detail: status.Convert(err).Message()}
}

// causes maps errors to their causes. The first match applies.
var causes = []struct {
	err   error
	cause linkfault.Cause
}{
	{errLargePackets, linkfault.LargePackets},
	{errPacketLoss, linkfault.PacketLoss},
	{errStalls, linkfault.Stalls},
	{errNoAddress, linkfault.NoAddress},
	{errDialTimeout, linkfault.Dropped},
	{errNoHandshake, linkfault.NoHandshake},
	{security.ErrOtherNode, linkfault.OtherNode},
	{errHandshake, linkfault.Credentials},
	{syscall.ECONNREFUSED, linkfault.Refused},
	{syscall.EHOSTUNREACH, linkfault.NoRoute},
	{syscall.ENETUNREACH, linkfault.NoRoute},
	{syscall.EMFILE, linkfault.OpenFiles},
	{syscall.ENFILE, linkfault.OpenFiles},
}

func causeOf(err error) linkfault.Cause {
	for _, c := range causes {
		if errors.Is(err, c.err) {
			return c.cause
		}
	}
	if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() {
		return linkfault.Dropped
	}
	if Refused(err) {
		return linkfault.Rejected
	}
	return linkfault.Unknown
}

// timestamp is the time at which something last happened. It is safe for concurrent use.
type timestamp struct{ at atomic.Pointer[time.Time] }

func (t *timestamp) set() { t.at.Store(new(time.Now())) }

// age returns the longest duration if t was never set.
func (t *timestamp) age() time.Duration {
	if at := t.at.Load(); at != nil {
		return time.Since(*at)
	}
	return math.MaxInt64
}

func (t *timestamp) within(d time.Duration) bool { return t.age() <= d }
