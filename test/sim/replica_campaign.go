package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/config"
	"github.com/warrenmq/warren/internal/moveplan"
	"github.com/warrenmq/warren/test/chaos/promotion"
	"github.com/warrenmq/warren/test/chaos/variant"
)

// drawnCounts are the replica counts of ReplicaCampaign.
var drawnCounts = []int{1, 2, 3, 5}

// replicaClusters are the node counts of the primary and its standby, which the seeds take in turn.
var replicaClusters = [][2]int{{3, 3}, {3, 1}, {3, 3}, {5, 3}, {3, 3}, {3, 3}, {5, 5}}

// campaignMaxLag is shorter than every long outage.
const campaignMaxLag = 5 * time.Second

// ReplicaStats counts what ReplicaCampaign has done and checked, by name.
type ReplicaStats map[string]int

// replicaCampaign is the state of ReplicaCampaign. The clients use only primary.
type replicaCampaign struct {
	*regions
	rng     *rand.Rand
	primary atomic.Pointer[region]
	standby region
	queues  []*countedQueue
	clients sync.WaitGroup
	stats   ReplicaStats
}

// ReplicaCampaign declares, resizes and deletes queues with 1, 2, 3 and 5 replicas, under load and faults and with a standby attached.
// It must be called in a synctest bubble.
func ReplicaCampaign(tb testing.TB, seed uint64, trace bool) ReplicaStats {
	nodes := replicaClusters[seed%uint64(len(replicaClusters))]
	k := &replicaCampaign{regions: newRegionsOf(tb, seed, nodes[0], nodes[1]), rng: rand.New(rand.NewPCG(seed, 9)), stats: ReplicaStats{}}
	defer k.close(trace)
	defer k.stopClients()
	for _, c := range []region{k.east, k.west} {
		c.variant, c.protocols = variant.Defaults, nil
		if seed%10 == 1 { // idle groups are expensive to simulate
			c.groupsPerNode = config.Defaults().GroupsPerNode
		}
		if k.rng.IntN(2) == 0 {
			c.limits = shortLogs
		}
	}
	k.primary.Store(&k.east)
	k.standby = k.west
	if err := k.run(); err != nil {
		tb.Errorf("seed %d fails on %d and %d nodes: %v", seed, nodes[0], nodes[1], err)
	}
	return k.stats
}

func (k *replicaCampaign) run() error {
	steps := []func() error{k.begin, k.churn, k.strandQueues, k.strandEmptyGroups}
	if len(k.west.Machines) > 1 && k.rng.IntN(3) == 0 {
		steps = append(steps, k.switchOver)
	}
	rest := steps[1:]
	k.rng.Shuffle(len(rest), func(i, j int) { rest[i], rest[j] = rest[j], rest[i] })
	for _, step := range append(steps, k.switchOver, k.checkGroups, k.checkMessages, k.checkCoverage) {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// begin declares a queue with each count, and attaches the standby at a random point between them.
func (k *replicaCampaign) begin() error {
	if err := k.awaitWhole(); err != nil {
		return err
	}
	attachAt := k.rng.IntN(len(drawnCounts))
	for i, which := range k.rng.Perm(len(drawnCounts)) {
		if _, err := k.declare(drawnCounts[which]); err != nil {
			return err
		}
		if i == attachAt {
			if err := k.attach(); err != nil {
				return err
			}
		}
	}
	return k.checkCounts()
}

func (k *replicaCampaign) attach() error {
	request := k.west.site.FollowRequest(k.east.site)
	if k.rng.IntN(2) == 0 {
		request.MaxLagSeconds = campaignMaxLag.Seconds()
		k.stats["runs with max-lag"]++
	}
	if err := k.east.site.AddLinkUser(k.tb.Context()); err != nil {
		return err
	}
	return k.west.site.Insist(k.tb.Context(), http.MethodPut, "/api/standby", request)
}

// churn changes queues while a node of each cluster crashes and returns.
func (k *replicaCampaign) churn() error {
	var faults sync.WaitGroup
	for _, c := range []region{k.east, k.west} {
		f := Fault{Kind: oneOf(k.rng, "kill", "powercut", "restart"), On: k.rng.IntN(len(c.Machines)), For: upTo(k.rng, standbyFaultTime)}
		delay := upTo(k.rng, time.Second)
		faults.Go(func() {
			time.Sleep(delay)
			c.Inject(f)
		})
	}
	var err error
	for i := 0; i < 2 && err == nil; i++ {
		k.resize(oneOf(k.rng, k.queues...))
		if err = k.finishChanges(); err == nil {
			_, err = k.declare(oneOf(k.rng, drawnCounts...))
		}
		k.delete(oneOf(k.rng, k.queues...))
		err = errors.Join(err, k.finishChanges())
	}
	faults.Wait()
	if err != nil {
		return err
	}
	return k.recover()
}

// strandQueues keeps a node down without which a queue or its copy has no majority. The other queues must go on.
func (k *replicaCampaign) strandQueues() error {
	c, victim, err := k.drawVictim()
	if err != nil {
		return err
	}
	k.resize(oneOf(k.rng, k.queues[:len(k.queues)-1]...)) // the crash may interrupt this move
	time.Sleep(upTo(k.rng, 50*time.Millisecond))
	k.halt(victim)
	if err := k.checkProgress(); err != nil {
		return err
	}
	if _, err := k.declare(oneOf(k.rng, drawnCounts...)); err != nil {
		return err
	}
	if q := oneOf(k.rng, k.queues...); q.change == nil {
		oneOf(k.rng, k.resize, k.delete)(q)
	}
	time.Sleep(oneOf[time.Duration](k.rng, 2, 2, 3, 8) * campaignMaxLag)
	if stranded := len(k.stranded(c, victim)); c == k.standby {
		k.stats["copies without a majority"] += stranded
	} else {
		k.stats["queues without a majority"] += stranded
	}
	if err := k.checkProgress(); err != nil {
		return err
	}
	return k.recover()
}

// strandEmptyGroups deletes the queues that need a node, and then keeps that node down. Their groups must hold up nothing.
func (k *replicaCampaign) strandEmptyGroups() error {
	if err := k.awaitOwnGroups(); err != nil {
		return err
	}
	c, victim, err := k.drawVictim()
	if err != nil {
		return err
	}
	for _, q := range k.stranded(c, victim) {
		k.delete(q)
	}
	if err := errors.Join(k.finishChanges(), k.standby.site.CatchUp(k.tb.Context())); err != nil {
		return err
	}
	k.halt(victim)
	if _, err := k.declare(oneOf(k.rng, 3, 5)); err != nil {
		return err
	}
	restarted := c.drawRunning(k.rng)
	for _, g := range restarted.Node().Status().Groups {
		if !hasMajority(g, victim) {
			k.stats["empty groups without a majority"]++
		}
	}
	k.halt(restarted)
	restarted.Start()
	if err := errors.Join(awaitReady(restarted), k.checkProgress()); err != nil {
		return err
	}
	return k.recover()
}

// drawVictim declares a queue with one or two replicas. It returns a cluster of several nodes, and a node with a replica of that queue.
func (k *replicaCampaign) drawVictim() (region, *Machine, error) {
	c := *k.primary.Load()
	if len(k.standby.Machines) > 1 && k.rng.IntN(2) == 0 {
		c = k.standby
	}
	q, err := k.declare(oneOf(k.rng, 1, 2))
	if err == nil {
		err = k.checkCounts()
	}
	if err != nil {
		return c, nil, err
	}
	_, g := c.placement(q.name)
	holders := slices.DeleteFunc(slices.Clone(c.Machines), func(m *Machine) bool { return !slices.ContainsFunc(g.Replicas, m.hasID) })
	return c, oneOf(k.rng, holders...), nil
}

func (k *replicaCampaign) halt(m *Machine) { oneOf(k.rng, m.Kill, m.Crash, m.Stop)() }

// recover starts the stopped nodes, and completes the changes that the faults have prevented.
func (k *replicaCampaign) recover() error {
	k.east.Start()
	k.west.Start()
	for _, m := range slices.Concat(k.east.Machines, k.west.Machines) {
		if err := awaitReady(m); err != nil {
			return err
		}
	}
	if err := k.finishChanges(); err != nil {
		return err
	}
	return k.checkCounts()
}

func (k *replicaCampaign) switchOver() error {
	k.logf("switchover to %s", k.standby.site.Name)
	if err := k.standby.site.Switchover(k.tb.Context()); err != nil {
		return err
	}
	k.standby = *k.primary.Swap(new(k.standby))
	k.stats["switchovers"]++
	if err := k.checkCounts(); err != nil {
		return fmt.Errorf("after the switchover: %w", err)
	}
	return k.checkProgress()
}

// call sends a request to a running node of the primary.
func (k *replicaCampaign) call(method, path string, body, result any) error {
	c := k.primary.Load()
	return c.site.JSON(k.tb.Context(), slices.Index(c.Machines, c.drawRunning(k.rng)), method, path, body, result)
}

func (k *replicaCampaign) declare(count int) (*countedQueue, error) {
	k.stats["declarations"]++
	q := &countedQueue{name: fmt.Sprint("q", k.stats["declarations"]), count: count, consumed: k.rng.IntN(2) == 0}
	k.logf("declare %s with %d replicas", q.name, count)
	body := map[string]any{"durable": true, "arguments": map[string]any{"x-queue-type": "quorum", "x-quorum-initial-group-size": count}}
	if err := within(progressTime, "declare "+q.name, func() error { return k.call(http.MethodPut, q.path(), body, nil) }); err != nil {
		return nil, err
	}
	k.stats[fmt.Sprint("declared with ", count)]++
	if _, g := k.primary.Load().placement(q.name); isGrownDefault(g) && k.stats["switchovers"] > 0 {
		q.count = len(g.Target)
		k.stats["declared in a grown group"]++
	}
	k.queues = append(k.queues, q)
	rng := rand.New(rand.NewPCG(k.rng.Uint64(), 0))
	k.clients.Go(func() { q.runClient(k.primary.Load, rng) })
	return q, nil
}

// beginChange makes the first attempt at a change. A fault may prevent it, and finishChanges then repeats it.
func (k *replicaCampaign) beginChange(q *countedQueue, what string, change func() error) {
	k.logf("%s: %s", q.name, what)
	if q.change = change; change() == nil {
		q.change = nil
	}
}

func (k *replicaCampaign) finishChanges() error {
	for _, q := range slices.Clone(k.queues) {
		if q.change != nil {
			if err := promotion.Retry(k.tb.Context(), "change "+q.name, func(int) error { return q.change() }); err != nil {
				return err
			}
			q.change = nil
		}
	}
	return nil
}

// resize moves a queue to a group with another replica count.
func (k *replicaCampaign) resize(q *countedQueue) {
	c := k.primary.Load()
	count := oneOf(k.rng, slices.DeleteFunc(slices.Clone(drawnCounts), func(n int) bool { return n == q.count || n > len(c.Machines) })...)
	var plan *moveplan.Plan // nil until a request has been accepted
	k.beginChange(q, fmt.Sprintf("move to %d replicas", count), func() error {
		if plan == nil {
			request := moveplan.Request{Node: c.drawRunning(k.rng).Name, Replicas: count}
			return errors.Join(k.call(http.MethodPut, "/api/warren/queues/%2F/"+q.name+"/move", request, &plan), errors.New("the move has not ended"))
		}
		var now struct{ Move moveplan.Status }
		if err := k.call(http.MethodGet, q.path(), nil, &now); err != nil {
			return err
		}
		if plan.Number != 0 && (now.Move.Number < plan.Number || now.Move.State != moveplan.Completed) {
			if now.Move.Number >= plan.Number && now.Move.State == moveplan.Failed {
				plan = nil
			}
			return fmt.Errorf("its move is %+v", now.Move)
		}
		q.count = count
		k.stats["changes"]++
		k.stats[fmt.Sprint("changed to ", count)]++
		return nil
	})
}

func (k *replicaCampaign) delete(q *countedQueue) {
	q.deleting = true
	k.beginChange(q, "delete", func() error {
		c := k.primary.Load()
		status, response, err := c.site.Call(k.tb.Context(), slices.Index(c.Machines, c.drawRunning(k.rng)), http.MethodDelete, q.path(), nil)
		if err != nil || (status != http.StatusNoContent && status != http.StatusNotFound) {
			return errors.Join(fmt.Errorf("the deletion has the status %d: %s", status, response), err)
		}
		q.stopped.Store(true)
		k.queues = slices.DeleteFunc(k.queues, func(other *countedQueue) bool { return other == q })
		k.stats["deletions"]++
		return nil
	})
}

func (k *replicaCampaign) stopClients() {
	for _, q := range k.queues {
		q.stopped.Store(true)
	}
	k.clients.Wait()
}

// drawRunning prefers a node that has finished starting.
func (c region) drawRunning(rng *rand.Rand) *Machine {
	running := slices.DeleteFunc(slices.Clone(c.Machines), func(m *Machine) bool { return m.Node() == nil })
	if len(running) == 0 {
		return c.Machines[0]
	}
	return oneOf(rng, running...)
}
