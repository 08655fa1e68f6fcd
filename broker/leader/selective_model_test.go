//go:build !race || long

// The race detector makes this randomized test too slow for the quick tiers.

package leader_test

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/testtier"
)

// The test runs random clients, delayed commits and leader changes. An oracle checks the results by tracking each message's holder.
func TestDispatchersAgainstAnOracle(t *testing.T) {
	seeds := testtier.Size[uint64](4, 200)
	for name, settings := range map[string]queue.Settings{
		"groups":                  {GroupKey: "header:key"},
		"groups and priorities":   {GroupKey: "header:key", MaxPriority: 2},
		"groups and retry delays": {GroupKey: "header:key", Retry: queue.RetryAll, RetryMin: limit(500), RetryMax: limit(500)},
		"groups and a limit":      {GroupKey: "header:key", MaxLength: limit(1 << 20), Overflow: queue.RejectPublish},
		"filters":                 {},
		"filters and priorities":  {MaxPriority: 2},

		"fair":                    {FairKey: "header:key"},
		"fair and priorities":     {FairKey: "header:key", MaxPriority: 2},
		"fair and retry delays":   {FairKey: "header:key", Retry: queue.RetryAll, RetryMin: limit(500), RetryMax: limit(500)},
		"fair and max-unacked":    {FairKey: "header:key", MaxUnacked: 4},
		"groups and max-unacked":  {GroupKey: "header:key", MaxUnacked: 4},
		"filters and max-unacked": {MaxUnacked: 4},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range seeds {
				synctest.Test(t, func(t *testing.T) { newOracle(t, settings, seed).run(300) })
			}
		})
	}
}

type oracleMessage struct {
	key      int // 0: none
	priority uint8
	holder   *oracleClient
	returned uint32
	sent     bool // a client has seen the message
	first    bool // the current delivery is the message's first
}

type oracleClient struct {
	id       uint64
	edge     int
	consumer leader.Consumer // consumer.Messages holds the remaining credit
	selects  int             // the key selected by the client's filter, or 0 for all keys
	active   bool
	get      bool
}

type oracle struct {
	*rig
	rng      *rand.Rand
	seed     uint64
	slow     *slowLog
	settings queue.Settings
	filters  bool
	fair     bool // the queue began with a fair key

	edges    [2]*leader.Attachment
	messages map[uint64]*oracleMessage
	clients  map[uint64]*oracleClient
	last     uint64 // the sequence number of the last published message
	numbers  uint64 // the last number given to a subscription or settlement
	exact    bool   // whether redelivered flags must be exact; false once an event may cause spurious flags
	holding  bool   // commits are delayed
	pauses   bool   // whether the engine may pause deliveries for a held key; set after a sleep or a failover

	fairDeliveries int // at least the number of deliveries since a key was last served out of turn

	mu     sync.Mutex
	events []leader.Event
}

func newOracle(t *testing.T, settings queue.Settings, seed uint64) *oracle {
	o := &oracle{
		rng: rand.New(rand.NewPCG(seed, 1)), seed: seed, slow: new(slowLog), settings: settings, exact: true,
		filters: settings.GroupKey == "" && settings.FairKey == "", fair: settings.FairKey != "",
		messages: make(map[uint64]*oracleMessage), clients: make(map[uint64]*oracleClient),
	}
	o.rig = newRig(t, leader.Config{Log: o.slow})
	o.configure(settings)
	o.resume(0)
	o.resume(1)
	return o
}

func (o *oracle) Send(ev leader.Event) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.events = append(o.events, ev)
}

func (o *oracle) failf(format string, args ...any) {
	o.t.Helper()
	o.t.Fatalf("seed %d: %s", o.seed, fmt.Sprintf(format, args...))
}

func (o *oracle) number() uint64 {
	o.numbers++
	return o.numbers
}

func (o *oracle) run(steps int) {
	for range steps {
		// With a length limit, deliveries wait for commits. The oracle cannot model a requeue that races with such a wait.
		if o.rng.IntN(15) > 0 || o.settings.MaxLength.Set {
			o.step()
			o.check()
			continue
		}
		o.holding = true
		o.slow.hold(true)
		for range 8 {
			o.step()
			o.check()
		}
		o.slow.hold(false)
		o.check()
		o.holding = false
	}
	for _, id := range slices.Sorted(maps.Keys(o.clients)) {
		o.release(o.clients[id])
		o.check()
	}
	last := o.subscribe(leader.Consumer{Messages: 1 << 20}, 0)
	for left := -1; len(o.messages) > 0; left = len(o.messages) {
		o.sleep()
		o.check()
		if left == len(o.messages) && len(o.heldBy(last)) == 0 {
			o.failf("%d messages are never delivered", left)
		}
		for _, seq := range o.heldBy(last) {
			o.settle(last, seq, leader.Ack)
		}
	}
}

func (o *oracle) sleep() {
	o.pauses = true
	time.Sleep(time.Second)
}

func (o *oracle) step() {
	var c *oracleClient
	var held []uint64
	if ids := slices.Sorted(maps.Keys(o.clients)); len(ids) > 0 {
		c = o.clients[ids[o.rng.IntN(len(ids))]]
		held = o.heldBy(c)
	}
	switch n := o.rng.IntN(100); {
	case n < 15 && len(o.messages) < 20:
		o.publishSome()
	case n < 22 && len(o.clients) < 6:
		selects := 0
		if o.filters {
			selects = o.rng.IntN(4)
		}
		o.subscribe(leader.Consumer{Messages: 1 + o.rng.IntN(5), NoAck: o.rng.IntN(8) == 0, Priority: int32(o.rng.IntN(5) / 4)}, selects)
	case n < 25:
		c = &oracleClient{id: o.number(), edge: o.rng.IntN(2), get: true}
		o.clients[c.id] = c
		request(o.t, o.edges[c.edge], leader.Get{Sub: c.id, Queue: q1})
	case n < 65 && len(held) > 0:
		o.settle(c, held[o.rng.IntN(len(held))], leader.Ack)
	case n < 80 && len(held) > 0:
		o.settle(c, held[o.rng.IntN(len(held))], leader.Requeue)
	case n < 84 && len(held) > 0:
		o.exact = o.exact && !o.filters // with filters, the message may be resent out of order and get a redelivered flag that the oracle cannot predict
		o.settle(c, held[len(held)-1], leader.Unseen)
	case n < 84 || o.holding:
	case n < 87 && c != nil:
		c.active = false
		request(o.t, o.edges[c.edge], leader.Cancel{Sub: c.id})
	case n < 93 && c != nil:
		o.release(c)
	case n == 93:
		o.resume(o.rng.IntN(2))
	case n == 94 && o.seed%2 == 1:
		o.failOver()
	case n == 95 && !o.filters && o.seed%4 == 1:
		o.toggleGroups()
	case n == 96 && o.rng.IntN(4) == 0:
		if _, err := o.engine.Purge(o.t.Context(), q1); err != nil {
			o.failf("purge: %v", err)
		}
		maps.DeleteFunc(o.messages, func(_ uint64, m *oracleMessage) bool { return m.holder == nil })
	case n == 97 && o.settings.MaxUnacked > 0:
		o.settings.MaxUnacked = 1 + o.rng.Uint32N(6)
		o.configure(o.settings)
	case n > 96 && o.seed%3 == 0:
		o.sleep()
	}
}

func (o *oracle) publishSome() {
	var list []queue.Message
	for range 1 + o.rng.IntN(6) {
		m := &oracleMessage{key: o.rng.IntN(6), priority: uint8(o.rng.IntN(int(o.settings.MaxPriority) + 1))}
		o.last++
		o.messages[o.last] = m
		headers := wire.Table{}
		if m.key != 0 {
			headers["key"] = int32(m.key)
		}
		published := withHeaders(o.t, "", headers)
		published.Priority = m.priority
		list = append(list, published)
	}
	o.send(list...)
}

func (o *oracle) subscribe(consumer leader.Consumer, selects int) *oracleClient {
	if consumer.Bytes = 1 << 40; selects != 0 {
		consumer.Filter = fmt.Sprintf("key = %d", selects)
	}
	c := &oracleClient{id: o.number(), edge: o.rng.IntN(2), consumer: consumer, selects: selects, active: true}
	o.clients[c.id] = c
	request(o.t, o.edges[c.edge], leader.Subscribe{Sub: c.id, Queue: q1, Consumer: consumer})
	return c
}

func (o *oracle) heldBy(c *oracleClient) (held []uint64) {
	for seq, m := range o.messages {
		if m.holder == c {
			held = append(held, seq)
		}
	}
	slices.Sort(held)
	return held
}

func (o *oracle) span(seq uint64) leader.Span {
	return leader.Span{First: seq, Last: seq, Returned: o.messages[seq].returned}
}

func (o *oracle) settle(c *oracleClient, seq uint64, answer leader.Outcome) {
	request(o.t, o.edges[c.edge],
		leader.Settle{Sub: c.id, Queue: q1, Number: o.number(), Answer: answer, Spans: []leader.Span{o.span(seq)}},
		leader.Credit{Sub: c.id, Messages: 1})
	c.consumer.Messages++
	m := o.messages[seq]
	m.holder = nil
	if answer == leader.Ack {
		delete(o.messages, seq)
	} else if answer == leader.Unseen && m.first {
		m.sent = false
	}
}

func (o *oracle) release(c *oracleClient) {
	request(o.t, o.edges[c.edge], leader.Release{Sub: c.id})
	o.forget(c)
}

func (o *oracle) forget(c *oracleClient) {
	for _, seq := range o.heldBy(c) {
		o.messages[seq].holder = nil
	}
	delete(o.clients, c.id)
}

// resume attaches an edge and reports all of its clients' unacknowledged messages.
func (o *oracle) resume(edge int) {
	at, err := o.engine.Attach(leader.EdgeID{Node: fmt.Sprint(edge), Epoch: 1}, o)
	if err != nil {
		o.failf("attach: %v", err)
	}
	o.edges[edge] = at
	for _, id := range slices.Sorted(maps.Keys(o.clients)) {
		if c := o.clients[id]; c.edge == edge {
			r := leader.Resume{Sub: id, Queue: q1, Consumer: c.consumer, Cancelled: !c.active, Get: c.get}
			for _, seq := range o.heldBy(c) {
				r.Held = append(r.Held, o.span(seq))
			}
			request(o.t, at, r)
		}
	}
	request(o.t, at, leader.Resumed{})
}

// failOver starts a new leader. Half of the time, edge 0 fails together with the old leader.
func (o *oracle) failOver() {
	o.exact = false
	if o.rng.IntN(2) == 0 {
		for _, c := range o.clients {
			if c.edge == 0 {
				o.forget(c)
			}
		}
	}
	o.end()
	o.start(leader.Config{
		Log:      o.slow,
		Edges:    func() []leader.EdgeID { return []leader.EdgeID{{Node: "0", Epoch: 1}, {Node: "1", Epoch: 1}} },
		Announce: func(_ context.Context, id leader.EdgeID) (bool, error) { return resumes(id) },
	})
	o.resume(0)
	synctest.Wait()
	o.resume(1)
}

func (o *oracle) toggleGroups() {
	o.exact, o.pauses = false, true
	key := &o.settings.GroupKey
	if o.fair {
		key = &o.settings.FairKey
	}
	if *key == "" {
		*key = "header:key"
	} else {
		*key = ""
	}
	o.configure(o.settings)
}

// check processes the events of one step, and then verifies that no deliverable message was left undelivered.
func (o *oracle) check() {
	synctest.Wait()
	o.mu.Lock()
	events := o.events
	o.events = nil
	o.mu.Unlock()
	delivered := make(map[*oracleClient][]uint64) // the queue positions of the messages that each client received
	for _, ev := range events {
		switch ev := ev.(type) {
		case leader.Deliveries:
			c := o.clients[ev.Sub]
			for i := range ev.List {
				delivered[c] = append(delivered[c], o.deliver(c, &ev.List[i]))
				c.consumer.Messages--
			}
		case leader.Got:
			if c := o.clients[ev.Sub]; ev.OK {
				delivered[c] = append(delivered[c], o.deliver(c, &ev.Delivery))
			} else {
				o.release(c)
			}
		}
	}
	if o.holding || o.settings.Retry != queue.RetryAtOnce {
		for _, positions := range delivered {
			o.fairDeliveries += len(positions)
		}
		return
	}
	if o.settings.FairKey != "" {
		o.checkFairness(delivered)
	}
	for _, c := range o.clients {
		if o.filters && !slices.IsSorted(delivered[c]) {
			o.failf("client %d got the positions %v", c.id, delivered[c])
		}
		for seq, m := range o.messages {
			if m.holder != nil || o.refusal(c, seq) != "" {
				continue
			}
			if n := len(delivered[c]); o.filters && n > 0 && delivered[c][n-1] > position(seq, m) {
				o.failf("client %d got a message after %d, which is still ready", c.id, seq)
			}
			mayPause := o.pauses && !o.filters && slices.ContainsFunc(o.heldBy(c), func(h uint64) bool { return o.messages[h].key == m.key })
			if c.active && c.consumer.Messages > 0 && !mayPause && !o.atLimit() {
				o.failf("client %d has credit, but does not get message %d", c.id, seq)
			}
		}
	}
}

func (o *oracle) atLimit() bool {
	unacked := 0
	for _, m := range o.messages {
		if m.holder != nil {
			unacked++
		}
	}
	return o.settings.MaxUnacked > 0 && unacked >= int(o.settings.MaxUnacked)
}

// checkFairness checks the deliveries of one step, whose order across clients is unknown. None may have overtaken a message of its key.
// Only one delivery in fairPeriod may go to a key with more unacknowledged messages than a key that still waits.
func (o *oracle) checkFairness(delivered map[*oracleClient][]uint64) {
	unacked := make(map[int]int)
	for _, m := range o.messages {
		if m.holder != nil {
			unacked[m.key]++
		}
	}
	ahead := make(map[int]int) // by key, the least number of its deliveries that went against the preference
	served, inStep := make(map[int]int), 0
	for c, positions := range delivered {
		inStep += len(positions)
		for _, at := range positions {
			m := o.messages[at&(1<<32-1)]
			if !c.consumer.NoAck {
				served[m.key]++
			}
			for seq, ready := range o.messages {
				switch {
				case c.consumer.NoAck, ready.holder != nil:
				case ready.key == m.key && position(seq, ready) < at:
					o.failf("message %d has overtaken %d of the same key", at&(1<<32-1), seq)
				case unacked[m.key]-1 > unacked[ready.key]:
					ahead[m.key] = max(ahead[m.key], min(served[m.key], unacked[m.key]-1-unacked[ready.key]))
				}
			}
		}
	}
	o.fairDeliveries += inStep
	exceptions := 0
	for _, n := range ahead {
		exceptions += n
	}
	if exceptions*fairPeriod > o.fairDeliveries {
		o.failf("the keys %v were served out of turn within %d deliveries; unacknowledged by key: %v", ahead, o.fairDeliveries, unacked)
	}
	if exceptions > 0 { // the last exception may have been followed by the rest of this step's deliveries
		o.fairDeliveries = min(o.fairDeliveries-exceptions*fairPeriod, inStep-1)
	}
}

func position(seq uint64, m *oracleMessage) uint64 { return uint64(9-m.priority)<<32 | seq }

// refusal returns the reason why message seq must not be delivered to c now, or "" if it may be.
func (o *oracle) refusal(c *oracleClient, seq uint64) string {
	m := o.messages[seq]
	if c.selects != 0 && c.selects != m.key {
		return "its filter does not select it"
	}
	if o.settings.GroupKey == "" || m.key == 0 {
		return ""
	}
	for other, x := range o.messages {
		switch {
		case x.key != m.key:
		case x.holder != nil && x.holder != c:
			return "another client holds its key"
		case x.holder == nil && other < seq:
			return "an earlier message of its key is waiting"
		}
	}
	return ""
}

func (o *oracle) deliver(c *oracleClient, d *leader.Delivery) uint64 {
	m := o.messages[d.Seq]
	switch {
	case m == nil || m.holder != nil:
		o.failf("message %d is delivered, but is not ready", d.Seq)
	case o.atLimit() && !c.consumer.NoAck: // a no-ack delivery may precede those that are listed before it
		o.failf("message %d is delivered beyond the limit of %d", d.Seq, o.settings.MaxUnacked)
	case o.refusal(c, d.Seq) != "":
		o.failf("client %d got message %d, but %s", c.id, d.Seq, o.refusal(c, d.Seq))
	case m.sent && !d.Redelivered, o.exact && !m.sent && d.Redelivered:
		o.failf("message %d: sent before %v, redelivered %v", d.Seq, m.sent, d.Redelivered)
	}
	m.holder, m.returned, m.first, m.sent = c, d.Returned, !m.sent, true
	if c.consumer.NoAck {
		delete(o.messages, d.Seq)
	}
	return position(d.Seq, m)
}
