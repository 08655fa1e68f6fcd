//go:build long

package streams

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	raw "github.com/warrenmq/warren/test/streamclient"
)

// activationLimit is the promised time in which a group with members has an active one.
const activationLimit = 5 * time.Second

// group is the consumer group of one partition, as its clients see it. A member is active from its activation until it responds to its
// deactivation or starts to leave.
type group struct {
	t         *testing.T
	partition string
	readers   sync.WaitGroup

	mu          sync.Mutex
	members     []*raw.Client
	active      *raw.Client
	activations int
}

func (g *group) join(n *cluster.Node) {
	c := login(g.t, n)
	check(g.t, c.SetDeadline(time.Time{}))
	g.mu.Lock()
	g.members = append(g.members, c)
	g.mu.Unlock()
	do(g.t, c, raw.Subscribe, uint8(0), g.partition, raw.First, uint16(1), raw.Map{"single-active-consumer", "true", "name", "g", "super-stream", "super"})
	g.readers.Go(func() {
		defer c.Close()
		err := g.serve(c)
		g.mu.Lock()
		defer g.mu.Unlock()
		if slices.Contains(g.members, c) {
			g.t.Errorf("a member has ended without leaving: %v", err)
		}
	})
}

// serve responds to ConsumerUpdate until another frame arrives or the connection ends.
func (g *group) serve(c *raw.Client) error {
	for {
		f, err := c.Receive()
		if err != nil {
			return err
		}
		if f.Key != raw.ConsumerUpdate {
			return fmt.Errorf("received %s", f.Key)
		}
		correlation, _, active := f.Uint32(), f.Uint8(), f.Uint8() == 1
		if !active {
			time.Sleep(rand.N(30 * time.Millisecond)) // the successor must wait for a slow member
		}
		g.update(c, active)
		if err := c.Send(raw.ConsumerUpdate|raw.Response, correlation, raw.OK, raw.First); err != nil {
			return err
		}
	}
}

func (g *group) update(c *raw.Client, active bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case !slices.Contains(g.members, c):
	case active && g.active != nil && g.active != c:
		g.t.Error("two members are active")
	case active:
		g.active = c
		g.activations++
	case g.active == c:
		g.active = nil
	}
}

// leave removes a member, which either unsubscribes or drops its connection.
func (g *group) leave(i int) {
	g.mu.Lock()
	c := g.members[i]
	g.members = slices.Delete(g.members, i, i+1)
	if g.active == c {
		g.active = nil
	}
	g.mu.Unlock()
	if rand.IntN(2) == 0 || c.Send(raw.Unsubscribe, uint32(0), uint8(0)) != nil {
		c.Close()
	}
}

func (g *group) hasActive() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.active != nil || len(g.members) == 0
}

func (g *group) churn(nodes []*cluster.Node, changes int) {
	defer g.readers.Wait()
	defer func() {
		for len(g.members) > 0 {
			g.leave(0)
		}
	}()
	var longest time.Duration
	for i := range changes {
		if rand.IntN(6) >= len(g.members) {
			g.join(nodes[rand.IntN(len(nodes))])
		} else {
			g.leave(rand.IntN(len(g.members)))
		}
		changed := time.Now()
		time.Sleep(rand.N(40 * time.Millisecond))
		if rand.IntN(3) > 0 && i < changes-1 { // most changes fall into a handover
			continue
		}
		await(g.t, "a member is active", g.hasActive)
		longest = max(longest, time.Since(changed))
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.t.Logf("%d activations; the slowest took %v", g.activations, longest)
	if longest > activationLimit {
		g.t.Errorf("no member was active for %v; the limit is %v", longest, activationLimit)
	}
}

func TestRandomJoinsAndLeavesKeepOneActiveMember(t *testing.T) {
	w := start(t, cluster.Options{})
	var partitions, keys []string
	for i := range 10 {
		partitions, keys = append(partitions, fmt.Sprint("super-", i)), append(keys, strconv.Itoa(i))
	}
	do(t, login(t, w.Nodes[0]), raw.CreateSuperStream, "super", partitions, keys, raw.Map{})
	var running sync.WaitGroup
	for _, partition := range partitions {
		running.Go(func() {
			t.Run(partition, func(t *testing.T) { (&group{t: t, partition: partition}).churn(w.Nodes, 100) })
		})
	}
	running.Wait()
}
