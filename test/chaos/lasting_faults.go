package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/testbed"
	"github.com/warrenmq/warren/test/chaos/workload"
)

// untimedObservation is how long a fault stays at least in an untimed campaign, which does not check for repeated stalls.
const untimedObservation = 5 * time.Second

// lastingKind describes a kind of fault that stays until the progress check has ended, so that its end cannot hide a stall.
type lastingKind struct {
	name    string
	victims int // see faultScript.victims
	needs   capability
	script  func(*injection)
}

func lastingKinds() []lastingKind {
	return []lastingKind{
		{"peer-port-drop", 1, basics, closePeerPort(false)},
		{"peer-port-reject", 1, basics, closePeerPort(true)},
		{"gossip-port-closed", 1, basics, closeGossipPort},
		{"inbound-closed", 1, basics, closeInbound},
		{"outbound-closed", 1, basics, closeOutbound},
		{"path-closed", 2, basics, closePath},
		{"mtu-1400-node", 1, packetSelection, impairNode(testbed.Block{AboveBytes: 1400})},
		{"mtu-8500-node", 1, packetSelection, impairNode(testbed.Block{AboveBytes: 8500})},
		{"mtu-1400-path", 2, packetSelection, impairPath(testbed.Block{AboveBytes: 1400})},
		{"mtu-8500-path", 2, packetSelection, impairPath(testbed.Block{AboveBytes: 8500})},
		{"loss-10", 1, packetSelection, impairNode(testbed.Block{Loss: 0.1})},
		{"loss-25", 1, packetSelection, impairNode(testbed.Block{Loss: 0.25})},
		{"cpu-quota", 1, cpuQuotas, limitCPU},
		{"disk-throttle", 1, diskThrottling, impairDisk(func(n *testbed.Node) (testbed.Fault, error) { return n.ThrottleDisk(10) })},
		{"disk-stays-frozen", 1, basics, impairDisk((*testbed.Node).FreezeDisk)},
		{"new-address", 1, hostNames, changeAddress},
		{"new-address-all", maxNodes, hostNames, changeAllAddresses},
		{"dns-slow", 1, hostNames, delayNameServer(4 * time.Second)},
		{"dns-silent", 1, hostNames, delayNameServer(testbed.Silent)},
	}
}

func closePeerPort(reject bool) func(*injection) {
	return func(f *injection) {
		f.keepBlocked(testbed.Block{Port: testbed.PeerPort, Reject: reject}.Into(f.a, f.others()...), f.a)
	}
}

func closeGossipPort(f *injection) {
	f.keepBlocked(f.closedPort(testbed.GossipPort).Into(f.a, f.others()...), f.a)
}

const bothPorts = ""

func closeInbound(f *injection) { f.keepBlocked(f.closedPort(bothPorts).Into(f.a, f.others()...), f.a) }

func closeOutbound(f *injection) {
	f.keepBlocked(f.closedPort(bothPorts, testbed.PeerPort).OutOf(f.a, f.others()...), f.a)
}

// closePath blocks the connections in one direction between two nodes. A third node can relay them, so no client may stall.
func closePath(f *injection) {
	paths := f.closedPort(bothPorts, testbed.PeerPort).Between(f.a, f.b)
	f.keepBlocked([]testbed.Block{paths[f.rng.IntN(2)]})
}

// closedPort returns a rule that either drops or refuses the connections to one of the given ports.
func (f *injection) closedPort(ports ...string) testbed.Block {
	return testbed.Block{RequestsOnly: true, Port: ports[f.rng.IntN(len(ports))], Reject: f.rng.IntN(2) == 0}
}

func impairNode(b testbed.Block) func(*injection) {
	return func(f *injection) { f.keepBlocked(b.Between(f.a, f.others()...), f.a) }
}

func impairPath(b testbed.Block) func(*injection) {
	return func(f *injection) { f.keepBlocked(b.Between(f.a, f.b)) }
}

func limitCPU(f *injection) {
	percent := []float64{1.5, 4}[f.rng.IntN(2)]
	f.record(history.Event{Type: history.Note, Node: f.a, Detail: fmt.Sprintf("CPU quota %g%%", percent)})
	f.outage(f.a)
	f.during(func() (testbed.Fault, error) { return f.node(f.a).LimitCPU(percent) }, func() { f.requireProgress(f.a) })
}

func impairDisk(inject func(*testbed.Node) (testbed.Fault, error)) func(*injection) {
	return func(f *injection) {
		f.allowExit(f.a)
		f.outage(f.a)
		f.during(func() (testbed.Fault, error) { return inject(f.node(f.a)) }, func() { f.requireProgress(f.a) })
	}
}

func changeAddress(f *injection) {
	f.outage(f.a)
	f.during(func() (testbed.Fault, error) { return f.bed.ChangeAddresses(f.a) }, func() { f.requireProgress(f.a) })
}

func changeAllAddresses(f *injection) {
	f.outage()
	f.during(func() (testbed.Fault, error) { return f.bed.ChangeAddresses(f.order...) }, func() { f.requireProgress() })
}

// delayNameServer restarts a node at a new address, so that it depends on lookups. It must rejoin before the name server is repaired.
func delayNameServer(delay time.Duration) func(*injection) {
	return func(f *injection) {
		f.outage(f.a)
		f.during(func() (testbed.Fault, error) { return f.bed.DelayNameServer(delay) }, func() {
			f.kill(f.a)
			f.each((*testbed.Node).ChangeAddress, f.a)
			f.start(f.a)
			f.requireProgress(f.a)
			f.awaitReady(f.a)
		})
	}
}

// keepBlocked requires progress behind a firewall, except on the impaired nodes.
func (f *injection) keepBlocked(blocks []testbed.Block, impaired ...int) {
	f.record(history.Event{Type: history.Note, Node: f.a, Detail: fmt.Sprintf("firewall %+v", blocks)})
	f.outage(impaired...)
	f.during(func() (testbed.Fault, error) { return f.bed.BlockPackets(blocks...) }, func() { f.requireProgress(impaired...) })
}

// during runs steps while a fault is in effect, and requires that the fault has affected a node. It repairs the fault even if a step fails.
func (f *injection) during(inject func() (testbed.Fault, error), steps func()) {
	f.step(func(context.Context) error {
		fault, err := inject()
		if err != nil {
			return err
		}
		steps()
		effect, err := fault.Effect()
		if err == nil {
			fmt.Printf(", %s", effect)
		}
		f.rec.Record(history.Event{Type: history.Heal, Detail: effect})
		return errors.Join(err, fault.Repair())
	})
}

// requireProgress requires that no client waits longer than history.ProgressLimit, except on the impaired nodes.
func (f *injection) requireProgress(impaired ...int) {
	check := workload.LastingFault{Name: f.kind.name, Victims: impaired}
	if f.untimed {
		check.Observe = untimedObservation
	}
	f.step(func(ctx context.Context) error {
		if f.clients.AwaitProgress(ctx, check) {
			return nil
		}
		return cmp.Or(context.Cause(ctx), errOverdue)
	})
}
