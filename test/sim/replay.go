package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/test/chaos/history"
)

const (
	// lateEntries is how many entries a Raft log may gain between the comparison of the replicas and the replay of that log. Even an idle
	// leader can append entries, because it removes deleted queues lazily.
	lateEntries = 20
	// lateTime is how long a client may still receive a message after the message's settlement was appended to the log. A partition can
	// cause such a late delivery, by delaying both the commit of the settlement and a delivery that is already in flight.
	lateTime = 12 * time.Second
)

// logged describes a queue's message as recorded in the Raft log.
type logged struct {
	copyID
	number    uint64
	settled   time.Time // append time of the message's first settlement
	delivered bool
}

// loggedQueue holds the messages of a queue in order.
type loggedQueue struct {
	name     string
	messages []*logged
}

// verifyLogs kills the nodes, replays the first machine's Raft logs, and compares the result with the history. Event times are relative to
// `began`. A node with a full disk truncates its logs despite completeLogs, so after that fault, another machine's log may stand in.
func (c *Cluster) verifyLogs(events []history.Event, began time.Time) {
	hashes := c.VerifyReplicas()
	queues := map[queue.ID]*loggedQueue{}
	for _, q := range c.Machines[0].Node().Status().Queues {
		if slices.Contains(rawQueues, q.Name) {
			queues[queue.ID(q.ID)] = &loggedQueue{name: q.Name}
		}
	}
	for _, m := range c.Machines {
		m.Kill()
	}
	var logs []*log.Log
	for _, m := range c.Machines {
		l, err := log.Open(m.disk.files, "/data/log", log.Config{SegmentBytes: segmentBytes, Logger: c.logger})
		if err != nil {
			c.failure("cannot open the log of %s: %v", m.Name, err)
			return
		}
		defer l.Close()
		if corrupt := l.Corrupt(); len(corrupt) > 0 {
			c.failure("corrupt groups on %s: %v", m.Name, corrupt)
		}
		if logs = append(logs, l); !c.diskWasFull.Load() {
			break
		}
	}
	for _, id := range logs[0].Groups() {
		last, err := replay(completeLog(logs, id), queues)
		if err != nil || !slices.Contains(last, hashes[id]) {
			c.failure("the log of group %d does not replay to the state of its replicas (error: %v)", id, err)
		}
	}
	for _, q := range queues {
		c.verifyQueue(q, events, began)
	}
}

// completeLog returns the first of a group's logs that starts at the first entry, or else the first machine's.
func completeLog(logs []*log.Log, id uint64) *log.Group {
	for _, l := range logs {
		if !slices.Contains(l.Groups(), id) {
			continue
		}
		if first, err := l.Group(id).FirstIndex(); err == nil && first == 1 {
			return l.Group(id)
		}
	}
	return logs[0].Group(id) // replay reports what is wrong with it
}

// replay applies a group's log to an empty state and adds the logged messages to the queues map. It returns the state hash after each of
// the last few entries.
func replay(g *log.Group, queues map[queue.ID]*loggedQueue) (hashes []uint64, err error) {
	state := queue.NewState()
	first, err := g.FirstIndex()
	if err != nil {
		return nil, err
	}
	last, err := g.LastIndex()
	if err != nil {
		return nil, err
	}
	if first != 1 {
		return nil, fmt.Errorf("the log is incomplete: it has the entries %d to %d", first, last)
	}
	for i := first; i <= last; i++ {
		if i+lateEntries > last {
			hashes = append(hashes, state.Hash())
		}
		var e raft.Log
		if err := g.GetLog(i, &e); err != nil {
			return nil, err
		}
		if e.Type != raft.LogCommand {
			continue
		}
		commands, err := queue.Decode(e.Data)
		if err != nil {
			return nil, err
		}
		state.Apply(queue.Entry{Index: i, Term: e.Term, AppendedAt: e.AppendedAt, Commands: commands})
		for id, q := range queues {
			if err := q.addNew(state.Queue(id), e.Data); err != nil {
				return nil, err
			}
		}
		for _, c := range commands {
			if s, ok := c.(queue.Settle); ok && queues[s.Queue] != nil {
				queues[s.Queue].settle(s.Ranges, e.AppendedAt)
			}
		}
	}
	return append(hashes, state.Hash()), nil
}

// addNew adds a batch's new messages to q. state is the queue's state after the batch, and may be nil.
func (q *loggedQueue) addNew(state *queue.Queue, batch []byte) error {
	for n := uint64(len(q.messages)) + 1; state != nil && n < state.NextSeq(); n++ {
		it, ok := state.Lookup(n)
		if !ok {
			return fmt.Errorf("%s: message %d is missing right after its append", q.name, n)
		}
		m, err := queue.ReadMessage(batch, it.Ref.Ordinal)
		if err != nil {
			return err
		}
		id, intact := parseRawBody(q.name, string(m.Body))
		if !intact {
			return fmt.Errorf("%s: message %d has the corrupt body %.40q", q.name, n, m.Body)
		}
		q.messages = append(q.messages, &logged{copyID: id, number: n})
	}
	return nil
}

func (q *loggedQueue) settle(ranges []queue.Range, at time.Time) {
	for _, r := range ranges {
		for n := r.First; n <= min(r.Last, uint64(len(q.messages))); n++ {
			if m := q.messages[n-1]; m.settled.IsZero() {
				m.settled = at
			}
		}
	}
}

// verifyQueue checks that the log holds exactly the delivered messages, in order and without duplicates. history.Check covers the other
// guarantees: every delivered message was published, and every confirmed message was delivered.
func (c *Cluster) verifyQueue(q *loggedQueue, events []history.Event, began time.Time) {
	byID := map[copyID]*logged{}
	for _, m := range q.messages {
		if byID[m.copyID] != nil {
			c.failure("%v is in the log twice", m.copyID)
		}
		byID[m.copyID] = m
	}
	highest := map[int]uint64{} // keyed by publisher or consumer connection
	for _, e := range events {
		id := copyID{q.name, e.Client, e.Seq}
		m, delivery := byID[id], e.Type == history.Deliver && e.Queue == q.name
		if delivery && m == nil {
			c.failure("%v was delivered, but is not in the log", id)
		}
		if m == nil || (!delivery && e.Type != history.Publish) {
			continue
		}
		if m.number < highest[e.Subscription] && !e.Redelivered {
			c.failure("%s of %v: number %d follows %d on one connection", e.Type, id, m.number, highest[e.Subscription])
		}
		if late := began.Add(e.At).Sub(m.settled); !m.settled.IsZero() && late > lateTime {
			c.failure("%v was delivered %v after it was settled", id, late)
		}
		highest[e.Subscription], m.delivered = max(highest[e.Subscription], m.number), m.delivered || delivery
	}
	for _, m := range q.messages {
		if !m.delivered || m.settled.IsZero() {
			c.failure("%v is in the log, but was not both delivered and settled", m.copyID)
		}
	}
}
