package reverts

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	// firstQueues is the number of queues that all copies have.
	firstQueues = 6
	// downtime lets the clients record the last confirms and deliveries of a stopped node before its revert.
	downtime   = time.Second
	pollPeriod = 50 * time.Millisecond
)

// Rounds lists the kinds of rounds.
func Rounds() []string { return []string{RoundOfOne, RoundOfMost, RoundOfAll} }

// round is the state of Injector.Round.
type round struct {
	*Injector
	clients  *workload.RevertRound
	all      []int                            // all nodes, beginning with the reverted ones
	reverted []int                            // in the order of their copies
	replicas map[uint64][history.Replicas]int // the nodes of each group
}

// Round copies disks at different moments, reverts them, and audits the queues. No other workload may be running. Each round of a campaign
// needs its own number.
func (in *Injector) Round(ctx context.Context, kind string, number int) error {
	count, ok := map[string]int{RoundOfOne: 1, RoundOfMost: in.Nodes/2 + 1, RoundOfAll: in.Nodes}[kind]
	if !ok {
		return fmt.Errorf("unknown kind of round %q; choose from %v", kind, Rounds())
	}
	r := round{Injector: in, all: in.Rand.Perm(in.Nodes), replicas: map[uint64][history.Replicas]int{}}
	for i := range r.all {
		r.all[i]++
	}
	r.reverted = r.all[:count]
	r.clients = in.Clients.StartRevertRound(ctx, number, !in.oneIn(4))
	defer r.clients.Stop()

	for i := range firstQueues {
		r.addQueue(ctx, r.all[i%in.Nodes])
	}
	r.work(ctx, r.all)
	r.copyDisks(ctx)
	r.revert(ctx)
	if in.oneIn(4) { // an operator tries the same snapshots again
		r.revert(ctx)
	}
	for _, node := range in.Rand.Perm(in.Nodes)[:in.Rand.IntN(3)] { // other replicas lead, and show what they have stored
		r.restart(ctx, node+1)
		r.work(ctx, r.all)
	}

	in.err = errors.Join(in.err, r.clients.Audit(ctx)) // also after a failure, to name the lost messages
	r.clients.Stop()
	in.err = errors.Join(in.err, r.recordForwarding())
	r.compareReplicas(ctx)
	r.step(func() error { return r.clients.DeleteQueues(ctx) })
	r.step(func() error { return in.Clients.Backlog(1).Remove(ctx, true) }) // a revert may have brought it back
	return in.err
}

func (r round) addQueue(ctx context.Context, node int) {
	r.step(func() error { return r.clients.AddQueue(ctx, node) })
}

// work lets the clients run until the given nodes have confirmed messages for all queues, and a little longer.
func (r round) work(ctx context.Context, nodes []int) {
	r.step(func() error { return r.clients.AwaitConfirms(ctx, nodes...) })
	r.sleepUpTo(ctx, 2*time.Second)
}

// copyDisks takes the copies. Some are taken at nearly the same moment.
func (r round) copyDisks(ctx context.Context) {
	for i, node := range r.reverted {
		r.awaitReplication(ctx)
		r.recordPlacements(ctx)
		r.record(history.Event{Type: history.DiskCopied, Node: node})
		down := r.copyDisk(ctx, node)
		r.record(history.Event{Type: history.Placed, Placements: r.withNodes(r.placements(ctx, down))}) // before more queues move
		r.resume(ctx, node)
		if i < len(r.reverted)-1 && r.oneIn(3) {
			continue
		}
		r.addQueue(ctx, r.anyNode())
		if r.oneIn(2) {
			r.forceSnapshot(ctx)
		}
		if r.oneIn(3) {
			r.restart(ctx, r.anyNode())
		}
		r.work(ctx, r.all)
	}
}

// revert stops the nodes, and starts them from their copies. The other nodes may keep running, and one node may start late.
func (r round) revert(ctx context.Context) {
	stopped := slices.Clone(r.reverted)
	if r.oneIn(3) {
		stopped = slices.Clone(r.all)
	}
	slices.Reverse(stopped)
	shuffled := stopped[r.Rand.IntN(2):] // the newest disk often stays in front, because it has the most to discard if it starts late
	r.Rand.Shuffle(len(shuffled), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
	early, late := stopped, []int{}
	if r.oneIn(2) {
		early, late = stopped[1:], stopped[:1]
	}
	r.note("reverting %v; starting %v at once and %v late", r.reverted, early, late)

	r.awaitReplication(ctx)
	placed := r.recordPlacements(ctx)
	for _, node := range stopped {
		r.halt(ctx, node, false)
	}
	halted := r.Recorder.Now()
	r.sleep(ctx, downtime)
	r.record(history.Event{Type: history.DisksReverted, Nodes: r.reverted, Since: halted, Targets: r.targets(placed)})
	for _, node := range r.reverted {
		r.step(func() error { return r.Machines.RevertDisk(node) })
	}
	for _, node := range early {
		r.start(node)
		r.sleepUpTo(ctx, time.Second>>r.Rand.IntN(10))
	}
	running := slices.DeleteFunc(slices.Clone(r.all), func(node int) bool { return slices.Contains(late, node) })
	r.addQueue(ctx, running[r.Rand.IntN(len(running))])
	r.work(ctx, running)
	r.start(late...)
	r.awaitHealthy(ctx)
	r.addQueue(ctx, r.anyNode())
	r.work(ctx, r.all)
}

func (r round) poll(ctx context.Context, try func([]history.Replica) error) error {
	limited, cancel := context.WithTimeout(ctx, r.Limit)
	defer cancel()
	return wait.Poll(limited, pollPeriod, func() error {
		all, err := r.Machines.Digests(ctx)
		if err != nil {
			return err
		}
		return try(all)
	})
}

// awaitReplication waits until every disk has all that the clients have seen so far, and records that.
func (r round) awaitReplication(ctx context.Context) {
	since := r.Recorder.Now()
	var wanted map[uint64]uint64
	r.step(func() error {
		return r.poll(ctx, func(all []history.Replica) error {
			if wanted == nil {
				wanted = highestIndexes(all)
			}
			return requireIndexes(all, wanted)
		})
	})
	r.record(history.Event{Type: history.Replicated, Since: since, Nodes: r.all})
}

// compareReplicas records the digests once all replicas of each group are at the same index.
func (r round) compareReplicas(ctx context.Context) {
	var last []history.Replica
	r.step(func() error {
		return r.poll(ctx, func(all []history.Replica) error {
			last = all
			return requireIndexes(all, highestIndexes(all))
		})
	})
	r.Recorder.Record(history.Event{Type: history.Digests, Replicas: last, Final: true})
}

// highestIndexes returns the highest applied index of each group.
func highestIndexes(all []history.Replica) map[uint64]uint64 {
	highest := map[uint64]uint64{}
	for _, replica := range all {
		highest[replica.Group] = max(highest[replica.Group], replica.Index)
	}
	return highest
}

// requireIndexes returns an error unless all replicas of each group have reached its index.
func requireIndexes(all []history.Replica, wanted map[uint64]uint64) error {
	reached := map[uint64]int{}
	for _, replica := range all {
		if replica.Index >= wanted[replica.Group] {
			reached[replica.Group]++
		}
	}
	for group, index := range wanted {
		if reached[group] < history.Replicas {
			return fmt.Errorf("only %d replicas of group %d have applied index %d", reached[group], group, index)
		}
	}
	return nil
}
