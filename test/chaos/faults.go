package chaos

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/test/chaos/counts"
	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/testbed"
)

// faultKind describes one kind of fault. A cluster with three replicas must survive every kind without losing a confirmed message. No fault
// destroys synced data on more than one node at a time. The rounds of reverts are the exception to both.
type faultKind struct {
	faultScript
	needs   capability
	lasting bool
	reverts bool
	counts  bool
	side    counts.Side // the cluster that a fault of the group Counts hits
}

// faultScript says what a kind of fault does, how often and for how long.
type faultScript struct {
	name              string
	weight            int           // how often this kind occurs in each shuffled cycle of faults
	shortest, longest time.Duration // bounds of plannedFault.hold
	// victims is the number of nodes that may lose their transient queues. These nodes come first in plannedFault.order.
	victims int
	target  history.Gaps
	script  func(*injection)
}

func faultKinds() (kinds []faultKind) {
	for _, script := range temporaryFaults() {
		k := faultKind{faultScript: script}
		if k.name == clockStepName {
			k.needs = clockFaults
		}
		kinds = append(kinds, k)
	}
	for _, k := range lastingKinds() {
		kinds = append(kinds, faultKind{faultScript: faultScript{name: k.name, weight: 1, victims: k.victims, script: k.script}, needs: k.needs, lasting: true})
	}
	return slices.Concat(kinds, revertKinds(), countKinds())
}

// temporaryFaults returns the faults that end after a planned time.
func temporaryFaults() []faultScript {
	const s, all = time.Second, maxNodes
	var (
		killed = history.Gaps{Confirm: 0.3}
		frozen = history.Gaps{Confirm: 2}
		silent = history.Gaps{Confirm: 3, Delivery: 5}
		none   history.Gaps
	)
	return []faultScript{
		{"kill", 8, s / 2, 2 * s, 1, killed, killOne},
		{"kill-two", 1, s / 2, 2 * s, all, none, killTwo},
		{"kill-all", 1, 0, s, all, none, killAll},
		{"pause", 3, s, 5 * s, 1, silent, pauseOne},
		{"pause-14s", 1, 14 * s, 14 * s, 1, silent, pauseOne},
		{"pause-35s", 1, 35 * s, 35 * s, 1, silent, pauseOne},
		{"partition-drop", 2, 3 * s, 7 * s, 1, silent, partition(false)},
		{"partition-reject", 2, 2 * s, 6 * s, 1, silent, partition(true)},
		{"partition-14s", 1, 14 * s, 14 * s, 1, silent, partition(false)},
		{"one-way-drop", 1, 3 * s, 7 * s, all, silent, oneWay(false)},
		{"one-way-reject", 1, 3 * s, 7 * s, all, silent, oneWay(true)},
		{"bridge-drop", 1, 5 * s, 12 * s, 2, none, bridge(false)},
		{"bridge-reject", 1, 5 * s, 12 * s, 2, none, bridge(true)},
		{"brief-reject", 3, 3 * s / 10, 8 * s / 10, 0, none, bridge(true)},
		{"flapping", 1, s / 2, 3 * s / 2, 1, none, flapping},
		{"power-loss", 3, 2 * s, 5 * s, 1, silent, powerLoss},
		{"power-loss-all", 2, 0, s, all, none, powerLossAll},
		{"disk-freeze", 2, 2 * s, 8 * s, 1, frozen, diskFreeze},
		{"disk-failure", 2, s, 3 * s, 1, silent, diskFailure},
		{"disk-full", 1, 4 * s, 8 * s, 1, none, diskFull},
		{"disk-fill", 1, 2 * s, 4 * s, all, none, diskFill},
		{"bit-flip", 2, 0, s, 1, killed, bitFlip("log/*.seg")},
		{"bit-flip-metadata", 1, 0, s, 1, killed, bitFlip("meta/*.db")},
		{"bit-flip-old", 2, s, 2 * s, 1, none, bitFlipOld},
		{"bit-flip-stream", 2, 0, s, 1, killed, damageStreamFile(flipStreamFile)},
		{"stream-file-loss", 1, 0, s, 1, killed, damageStreamFile(deleteStreamFile)},
		{clockStepName, 3, 3 * s, 6 * s, 0, none, clockStep},
		{"metadata-lag", 2, 6 * s, 9 * s, all, none, metadataLag},
		{"wipe", 1, 0, 2 * s, 1, killed, wipe},
		{"wipe-then-stop", 1, 3 * s, 3 * s, 2, none, wipeThenStop},
		{"wipe-then-kill", 1, 0, 2 * s, all, none, thenKill(wipe)},
		{"partition-then-kill", 1, 3 * s, 7 * s, all, none, thenKill(partition(false))},
		{"drain", 1, 2 * s, 4 * s, all, none, drainOne},
		{"drain-all", 1, 2 * s, 4 * s, all, none, drainAll},
		{"rolling-restart", 1, 0, s / 2, all, none, rollingRestart},
		{"partition-and-kill", 1, s, 3 * s, all, none, partitionAndKill},
		{"pause-and-power-loss", 1, s, 3 * s, all, none, pauseAndPowerLoss},
		{"freeze-and-kill", 1, s, 2 * s, all, none, freezeAndKill},
	}
}

func killNodes(f *injection, nodes ...int) {
	f.kill(nodes...)
	f.wait(f.hold)
	f.heal()
	f.start(nodes...)
}

func killOne(f *injection) {
	f.outage(f.a)
	killNodes(f, f.a)
}

func killTwo(f *injection) { killNodes(f, f.a, f.b) }

func killAll(f *injection) { killNodes(f, f.order...) }

func pauseOne(f *injection) {
	f.outage(f.a)
	f.pause(f.a)
	f.wait(f.hold)
	f.heal()
	f.resume(f.a)
}

func holdFirewall(f *injection, blocks []testbed.Block) {
	f.firewall(blocks...)
	f.wait(f.hold)
	f.heal()
	f.firewall()
}

// partition isolates node f.a from the other nodes, but not from clients.
func partition(reject bool) func(*injection) {
	return func(f *injection) {
		f.outage(f.a)
		holdFirewall(f, cut(reject, f.a, f.others()...))
	}
}

// oneWay blocks the traffic of node f.a in one random direction. It also chooses at random whether to block all packets or only requests.
func oneWay(reject bool) func(*injection) {
	return func(f *injection) {
		outbound, requestsOnly := f.rng.IntN(2) == 0, f.rng.IntN(2) == 0
		var blocks []testbed.Block
		for _, other := range f.others() {
			block := testbed.Block{From: other, To: f.a, Reject: reject, RequestsOnly: requestsOnly}
			if outbound {
				block.From, block.To = f.a, other
			}
			blocks = append(blocks, block)
		}
		f.outage(f.a)
		holdFirewall(f, blocks)
	}
}

// bridge separates nodes f.a and f.b. Both can still reach f.c, so every node is part of a majority.
func bridge(reject bool) func(*injection) {
	return func(f *injection) {
		f.outage()
		holdFirewall(f, cut(reject, f.a, f.b))
	}
}

func flapping(f *injection) {
	f.outage(f.a)
	for range 2 {
		f.firewall(cut(f.rng.IntN(2) == 0, f.a, f.others()...)...)
		f.wait(f.hold)
		f.firewall()
		f.wait(f.hold)
	}
	holdFirewall(f, cut(false, f.a, f.others()...))
}

func cutPower(f *injection, nodes ...int) {
	f.powerOff(nodes...)
	f.wait(f.hold)
	f.heal()
	f.firewall()
	f.start(nodes...)
}

func powerLoss(f *injection) {
	f.outage(f.a)
	cutPower(f, f.a)
}

func powerLossAll(f *injection) { cutPower(f, f.order...) }

func diskFreeze(f *injection) {
	f.allowExit(f.a)
	f.outage(f.a)
	f.disks((*testbed.Disk).Freeze, f.a)
	f.wait(f.hold)
	f.heal()
	f.disks((*testbed.Disk).Thaw, f.a)
}

// diskFailure makes all disk I/O fail while the process is running, and then reboots the node.
func diskFailure(f *injection) {
	f.allowExit(f.a)
	f.outage(f.a)
	f.disks((*testbed.Disk).Fail, f.a)
	f.wait(f.hold)
	f.kill(f.a)
	f.disks((*testbed.Disk).Remount, f.a)
	f.heal()
	f.start(f.a)
}

func diskFull(f *injection) {
	f.allowExit(f.a)
	f.outage(f.a)
	f.disks((*testbed.Disk).Fill, f.a)
	f.wait(f.hold)
	f.heal()
	f.disks((*testbed.Disk).Free, f.a)
}

// bitFlip stops a node, corrupts a file that matches pattern, and restarts the node. Detection may come much later: see corruptNode.
func bitFlip(pattern string) func(*injection) {
	return func(f *injection) {
		f.outage(f.a)
		f.kill(f.a)
		f.flipBit(f.a, pattern)
		f.wait(f.hold)
		f.heal()
		f.start(f.a)
	}
}

// bitFlipOld corrupts a running node's oldest log segment. It pauses the node meanwhile, so that compaction cannot delete the file.
func bitFlipOld(f *injection) {
	var segment string
	f.outage(f.a)
	f.pause(f.a)
	f.disks(func(d *testbed.Disk) (err error) {
		segment, err = d.OldestSegment()
		return err
	}, f.a)
	f.flipBit(f.a, segment)
	f.resume(f.a)
	f.wait(f.hold)
	f.heal()
}

const clockStepName = "clock-step"

// clockStep moves the wall clock of node f.a forward or back. It then waits, so that the peers measure the skew before the next clock
// change.
func clockStep(f *injection) {
	offset := []time.Duration{time.Minute, 2 * time.Hour, 48 * time.Hour}[f.rng.IntN(3)]
	f.outage()
	f.setClock(f.a, offset*time.Duration(1-2*f.rng.IntN(2)))
	f.wait(f.hold)
	f.heal()
	f.setClock(f.a, 0)
	f.wait(5 * time.Second)
}

// metadataLag tries to make node f.a a queue leader while its metadata is stale. The node first misses definition changes, and can then
// reach only f.b. In a five-node cluster, these two nodes form a majority in some queue groups but not in the meta group, so f.a stays
// stale. In a three-node cluster, f.a catches up quickly.
func metadataLag(f *injection) {
	f.firewall(cut(true, f.a, f.others()...)...)
	f.wait(f.hold)
	rest := f.order[2:]
	holdFirewall(f, append(cut(false, f.a, rest...), cut(false, f.b, rest...)...))
}

func wipe(f *injection) {
	f.outage(f.a)
	f.wipe(f.a)
	f.wait(f.hold)
	f.heal()
	f.start(f.a)
}

// wipeThenStop replaces node f.a with an empty node. As soon as the new node is ready, wipeThenStop stops f.b.
func wipeThenStop(f *injection) {
	f.outage(f.a)
	f.wipe(f.a)
	f.wait(f.hold)
	f.start(f.a)
	f.awaitReady(f.a)
	f.outage(f.b)
	f.stop(f.b)
	f.requireService(f.b)
	f.heal()
	f.start(f.b)
}

func rollingRestart(f *injection) {
	for _, id := range f.order {
		f.outage(id)
		f.stop(id)
		f.wait(f.hold)
		f.start(id)
		f.awaitReady(id)
	}
	f.heal()
}

// partitionAndKill lets node f.a fall behind and then kills another node. The majority then depends on f.a.
func partitionAndKill(f *injection) {
	f.firewall(cut(f.rng.IntN(2) == 0, f.a, f.others()...)...)
	f.wait(f.hold)
	f.kill(f.b)
	f.firewall()
	f.requireService(f.b)
	f.heal()
	f.start(f.b)
}

// pauseAndPowerLoss checks that acknowledged log entries survive a power loss. Node f.a misses the newest entries, then f.c is paused and
// f.b loses power. That leaves f.a and the restarted f.b as the majority, so the entries are lost unless f.b had synced them.
func pauseAndPowerLoss(f *injection) {
	f.pause(f.a)
	f.wait(f.hold)
	f.pause(f.c)
	f.powerOff(f.b)
	f.firewall()
	f.start(f.b)
	f.resume(f.a)
	f.wait(3 * time.Second)
	f.heal()
	f.resume(f.c)
}

// freezeAndKill kills node f.b while node f.a cannot write to its disk.
func freezeAndKill(f *injection) {
	f.allowExit(f.a)
	f.disks((*testbed.Disk).Freeze, f.a)
	f.wait(f.hold)
	f.kill(f.b)
	f.wait(f.hold)
	f.heal()
	f.disks((*testbed.Disk).Thaw, f.a)
	f.start(f.b)
}
