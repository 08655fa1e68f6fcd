package transient

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/testtier"
)

// nodes simulates the in-memory logs of several nodes and the dead-letter routes between their queues.
type nodes struct {
	t      *testing.T
	logs   []*Log
	homes  map[queue.ID]int
	routes map[queue.ID]queue.ID
	seqs   map[queue.Session]uint64
}

const nodeBytes, letterBytes = 1 << 20, 16 << 10

// newNodes creates queue i+1 on node homes[i]. The routes map gives each queue's dead-letter target.
func newNodes(t *testing.T, homes []int, routes map[queue.ID]queue.ID) *nodes {
	n := &nodes{t: t, homes: make(map[queue.ID]int), routes: routes, seqs: make(map[queue.Session]uint64)}
	for i, home := range homes {
		for home >= len(n.logs) {
			n.logs = append(n.logs, NewLog(nodeBytes, func([]queue.ID) {}))
		}
		id := queue.ID(i + 1)
		n.homes[id] = home
		n.propose(home, queue.EncodeCommands(queue.Configure{Queue: id, Settings: queue.Settings{Name: fmt.Sprint(id), DeadLetters: routes[id] != 0}}))
	}
	return n
}

// propose applies a batch. It returns nil if the batch has to wait for memory.
func (n *nodes) propose(node int, batch []byte) (answers []queue.Result) {
	n.logs[node].Propose(batch, func(list []queue.Result, err error) {
		if err != nil {
			n.t.Fatal(err)
		}
		answers = list
	})
	return answers
}

// put publishes a message as an edge would. It returns false if the publish is rejected or has to wait.
func (n *nodes) put(to queue.ID, m queue.Message) bool {
	home := n.homes[to]
	way := queue.Session{Incarnation: uint64(home)<<16 | uint64(m.Hops)<<8 | 1, Epoch: 1}
	if m.Moves {
		way.Incarnation++
	}
	var b queue.Builder
	b.Add([]queue.ID{to}, &m)
	n.seqs[way]++
	answers := n.propose(home, b.Seal(way, n.seqs[way]))
	return answers != nil && len(answers[0].Refused) == 0
}

// flood publishes to a queue until its node is full.
func (n *nodes) flood(to queue.ID) {
	for n.put(to, queue.Message{Body: make([]byte, letterBytes), TTL: queue.NoTTL}) {
	}
}

// die expires all messages in a queue.
func (n *nodes) die(id queue.ID) {
	n.propose(n.homes[id], queue.EncodeCommands(queue.Settle{Queue: id, Kind: queue.Expire, Ranges: []queue.Range{{First: 1, Last: 1 << 40}}, Bytes: queue.UnknownBytes}))
}

// pass moves a queue's dead letters to the target queue and returns the number accepted. A rejected dead letter blocks all later dead
// letters with the same hop count.
func (n *nodes) pass(id queue.ID) (arrived int) {
	from, to := n.homes[id], n.routes[id]
	var letters []queue.DeadLetter
	n.logs[from].Locked(func(s *queue.State) { letters = s.Queue(id).DeadLetters(0, 1<<20) })
	full := map[uint8]bool{}
	for _, letter := range letters {
		m, _, err := n.logs[from].Message(letter.Ref)
		if err != nil {
			n.t.Fatal(err)
		}
		m.Moves, m.Hops = n.homes[to] == from, min(m.Hops+1, queue.MaxHops)
		if full[m.Hops] || !n.put(to, m) {
			full[m.Hops] = true
			continue
		}
		arrived++
		n.propose(from, queue.EncodeCommands(queue.DeadLettered{Queue: id, Ranges: []queue.Range{{First: letter.Number, Last: letter.Number}}}))
	}
	return arrived
}

func (n *nodes) messages(id queue.ID) (count uint64) {
	n.logs[n.homes[id]].Locked(func(s *queue.State) { count = s.Queue(id).Messages() })
	return count
}

func (n *nodes) check() {
	n.t.Helper()
	for i, log := range n.logs {
		log.mu.Lock()
		kept := log.kept
		log.mu.Unlock()
		if most := uint64(nodeBytes + nodeBytes/stepParts*queue.MaxHops + 2*letterBytes); kept > most {
			n.t.Fatalf("node %d keeps %d bytes, at most %d are right", i, kept, most)
		}
	}
}

// When the target node's memory is full, dead letters stay on their source node, which then blocks its publishers.
func TestDeadLettersFromAnotherNodeAreBounded(t *testing.T) {
	n := newNodes(t, []int{0, 1}, map[queue.ID]queue.ID{1: 2})
	total := 0
	for range 20 {
		n.flood(1)
		n.die(1)
		total += n.pass(1)
		n.check()
	}
	if most := 2 * nodeBytes / letterBytes; total > most {
		t.Errorf("%d messages were taken, there is room for %d", total, most)
	}
	if n.messages(2) == 0 {
		t.Error("nothing arrived")
	}
}

// Dead-lettering between nodes with full memory does not deadlock. The route may be a chain or a cycle.
func TestDeadLetteringBetweenFullNodesDoesNotDeadlock(t *testing.T) {
	for name, c := range map[string]struct {
		homes  []int
		routes map[queue.ID]queue.ID
	}{
		"to and fro":                      {[]int{0, 1, 0, 1}, map[queue.ID]queue.ID{1: 4, 2: 3}},
		"to and fro and to again":         {[]int{0, 1, 0, 1, 0}, map[queue.ID]queue.ID{1: 2, 2: 3, 3: 4, 4: 5}},
		"to another node, then within it": {[]int{0, 1, 1, 0}, map[queue.ID]queue.ID{1: 2, 2: 3, 3: 4}},
		"round":                           {[]int{0, 1}, map[queue.ID]queue.ID{1: 2, 2: 1}},
		"round with a way into it":        {[]int{0, 1, 2}, map[queue.ID]queue.ID{1: 2, 2: 1, 3: 1}},
		"round three":                     {[]int{0, 1, 2}, map[queue.ID]queue.ID{1: 2, 2: 3, 3: 1}},
		"two rounds through one node":     {[]int{0, 1, 0, 2}, map[queue.ID]queue.ID{1: 2, 2: 1, 3: 4, 4: 3}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { // virtual time disables sweep throttling: the pause is a multiple of the last sweep's duration, here 0
				n := newNodes(t, c.homes, c.routes)
				for round := range testtier.Size(20, 60) {
					for id := range c.routes { // publishers fill any free space
						n.flood(id)
					}
					moved := 0
					for i := range c.homes {
						if id := queue.ID(i + 1); c.routes[id] != 0 {
							n.die(id)
							moved += n.pass(id)
						} else {
							n.propose(n.homes[id], queue.EncodeCommands(queue.Purge{Queue: id, Through: 1 << 40}))
						}
					}
					n.check()
					if moved == 0 {
						t.Fatalf("round %d: nothing moves", round)
					}
				}
			})
		})
	}
}
