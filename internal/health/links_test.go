package health

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/internal/linkfault"
)

// link adds a node's report on a peer.
func (f *Facts) link(from, to int, l Link) {
	l.Peer, l.Address, l.Broken = f.Nodes[to].Name, "[fd00::1]:7947", !l.Up
	f.Nodes[from].Report.Links = append(f.Nodes[from].Report.Links, l)
}

func TestASilentNodeIsDownOnlyWithoutASignOfLife(t *testing.T) {
	for name, tc := range map[string]struct {
		link    Link
		state   State
		problem string
	}{
		"killed":                 {Link{Cause: linkfault.Refused}, Down, "node_down"},
		"killed while throttled": {Link{Cause: linkfault.Refused, Announced: CPU}, Down, "node_down"},
		"paused":                 {Link{Cause: linkfault.NoHandshake}, Down, "node_down"},
		"shut down":              {Link{Cause: linkfault.Refused, Announced: Stopping}, Down, "node_down:stopping"},
		"read-only disk":         {Link{Cause: linkfault.Refused, Announced: DiskFailed}, Down, "node_down:disk_failed"},
		"inbound port closed":    {Link{Cause: linkfault.Refused, Heartbeats: true}, Unreachable, "node_unreachable:refused"},
		"one-way partition":      {Link{Cause: linkfault.Dropped, Gossips: true, GossipDead: true}, Unreachable, "node_unreachable:dropped"},
		"low MTU":                {Link{Cause: linkfault.LargePackets, Gossips: true}, Unreachable, "node_unreachable:large_packets"},
		"other secret":           {Link{Cause: linkfault.Credentials, Announced: Stopping}, Unreachable, "node_unreachable:credentials"},
		"gossip port closed":     {Link{Up: true, Cause: GossipBlocked}, Unknown, "degraded_link:gossip_blocked"},
		"a newer release's word": {Link{Cause: "new", Gossips: true}, Unreachable, "node_unreachable:unknown"},
		"starved":                {Link{Cause: linkfault.LargePackets, Announced: CPU}, Degraded, "slow_node:cpu"},
		"frozen disk":            {Link{Up: true, Announced: DiskStalled}, Degraded, "slow_node:disk"},
		"busy":                   {Link{Up: true}, Unknown, ""},
	} {
		f := intact(3)
		f.silence(2, NoContact)
		f.link(0, 2, tc.link)
		f.link(1, 2, tc.link)
		c := Assess(f)
		if got := strings.TrimSuffix(kinds(c), " no_failure_tolerance"); got != tc.problem || c.Nodes[2].State != tc.state || c.Tolerance.Failures != 0 {
			t.Errorf("%s: %s with %q, want %s with %q; %d failures are tolerated", name, c.Nodes[2].State, got, tc.state, tc.problem, c.Tolerance.Failures)
		}
	}
}

func TestAFaultIsAttributedToTheNodeThatHasIt(t *testing.T) {
	dropped, lossy := Link{Cause: linkfault.Dropped}, Link{Up: true, Cause: linkfault.PacketLoss}
	for want, fault := range map[string]func(*Facts){
		"Node n3 runs, but is unreachable from n1, n2: connections to port 7947 get no response": func(f *Facts) {
			f.link(0, 2, dropped)
			f.link(1, 2, dropped)
		},
		"Node n3 cannot connect to n1, n2: connections to port 7947 get no response": func(f *Facts) {
			f.link(0, 1, Link{Up: true})
			f.link(1, 0, Link{Up: true})
			f.link(2, 0, dropped)
			f.link(2, 1, dropped)
		},
		"Node n3 has a faulty connection with n1, n2: the network loses many packets": func(f *Facts) {
			f.link(0, 2, lossy)
			f.link(2, 1, lossy)
		},
		"Node n3 reaches n1 only through another node: the network drops large packets (MTU)": func(f *Facts) {
			f.Nodes[2].Report.Relayed = []string{"n1"}
			f.link(2, 0, Link{Up: true, Cause: linkfault.LargePackets})
		},
		"Node n3 uses an address that its machine no longer has: 10.0.0.3": func(f *Facts) { f.Nodes[2].Report.GoneAddresses = []string{"10.0.0.3"} },
		"Node n3 is slow (CPU)": func(f *Facts) {
			f.Nodes[2].Report = &Report{DiskStalled: true, Relayed: []string{"n1"}, Throttling: &Throttling{Cores: 0.02, Percent: 99}}
			f.link(0, 2, Link{Cause: linkfault.Stalls})
		},
		"Node n3 is throttled by its CPU limit": func(f *Facts) {
			f.Nodes[1].Report.Throttling, f.Nodes[2].Report.Throttling = &Throttling{Cores: 2, Percent: 99}, &Throttling{Cores: 0.1, Percent: 99}
		},
		"Node n3 has reached its open file limit": func(f *Facts) {
			f.Nodes[2].Report = &Report{OutOfFiles: true, OtherSecret: "an unrelated node"}
		},
	} {
		f := intact(3)
		fault(f)
		got := strings.Join(Assess(f).Reasons(), " ")
		if strings.TrimSuffix(got, " The cluster cannot survive the next node failure.") != want+"." {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
