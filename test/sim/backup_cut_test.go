//go:build system

package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// circulation keeps messages moving between queues in the groups of all nodes. Its clients use machine 0.
type circulation struct {
	t       *testing.T
	c       *Cluster
	ctx     context.Context
	workers sync.WaitGroup
}

// repeat calls step() in a loop until the circulation stops. An error fails the test, unless faults is set.
func (r *circulation) repeat(mode wire.Method, faults bool, step func(*Script) error) {
	r.workers.Go(func() {
		for r.ctx.Err() == nil {
			s := r.c.Connect("worker", r.c.Machines[0])
			_, err := s.Call(mode)
			for err == nil && r.ctx.Err() == nil {
				err = step(s)
				time.Sleep(time.Millisecond)
			}
			s.Abort()
			if err != nil && !faults {
				r.t.Errorf("a client failed: %v", err)
			}
		}
	})
}

// forwardOne moves one message, if available. It calls between() after republishing the message and before acknowledging it.
func forwardOne(s *Script, from, to string, between func(body string)) error {
	reply, err := s.Call(&wire.BasicGet{Queue: from})
	got, ok := reply.(*wire.BasicGetOk)
	if !ok {
		time.Sleep(5 * time.Millisecond)
		return err
	}
	s.mu.Lock()
	body := s.bodies[len(s.bodies)-1]
	s.mu.Unlock()
	s.PublishTo(to, body)
	between(body)
	return s.Send(&wire.BasicAck{DeliveryTag: got.DeliveryTag})
}

// circulate starts three rings of three queues. Each ring circulates the messages <ring>-0 to <ring>-2. Ring "tx" moves messages in
// transactions. Each transaction also publishes to the queues "debit" and "credit". In ring "ack", a client republishes, waits for the
// confirm, and then acknowledges. Ring "dead" moves messages by rejecting and dead-lettering them.
func circulate(t *testing.T, c *Cluster, faults bool) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	r := &circulation{t: t, c: c, ctx: ctx}
	name := func(ring string, i int) string { return fmt.Sprint(ring, "-", i%3) }
	durable(c, "debit", 1)
	durable(c, "credit", 2)
	for i, m := range c.Machines {
		s := c.Publisher("setup", m)
		for _, ring := range []string{"tx", "ack", "dead"} {
			s.Must(&wire.QueueDeclare{Queue: name(ring, i), Durable: true,
				Arguments: wire.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": name(ring, i+1)}})
			s.PublishTo(name(ring, i), name(ring, i))
		}
		s.AwaitConfirms(5 * time.Second)
		s.Abort()
		m.SlowDisk(5 * time.Millisecond)
	}
	for i := range 3 {
		r.repeat(&wire.TxSelect{}, faults, func(s *Script) error {
			err := forwardOne(s, name("tx", i), name("tx", i+1), func(string) { s.PublishTo("debit", "d"); s.PublishTo("credit", "c") })
			if err == nil {
				_, err = s.Call(&wire.TxCommit{})
			}
			return err
		})
		r.repeat(&wire.ConfirmSelect{}, faults, func(s *Script) error {
			return forwardOne(s, name("ack", i), name("ack", i+1), func(string) { s.AwaitConfirms(30 * time.Second) })
		})
		r.repeat(&wire.ConfirmSelect{}, faults, func(s *Script) error {
			time.Sleep(20 * time.Millisecond)
			reply, err := s.Call(&wire.BasicGet{Queue: name("dead", i)})
			if got, ok := reply.(*wire.BasicGetOk); ok {
				return s.Send(&wire.BasicReject{DeliveryTag: got.DeliveryTag})
			}
			return err
		})
	}
	return func() { cancel(); r.workers.Wait() }
}

// copiesIn counts the messages of a backup by body.
func copiesIn(t *testing.T, response *httptest.ResponseRecorder) map[string]int {
	t.Helper()
	copies := map[string]int{}
	for _, line := range backupContents(t, response) {
		_, messages, _ := strings.Cut(line, ":")
		for _, body := range strings.FieldsFunc(messages, func(r rune) bool { return strings.ContainsRune(" +*/", r) }) {
			copies[body]++
		}
	}
	return copies
}

func wantConsistentRings(t *testing.T, response *httptest.ResponseRecorder) (transactions int) {
	t.Helper()
	copies := copiesIn(t, response)
	consistent := copies["d"] == copies["c"]
	for _, n := range numbers(0, 2) {
		consistent = consistent && copies["tx-"+n] == 1 && copies["ack-"+n] > 0 && copies["dead-"+n] > 0
	}
	if !consistent {
		t.Errorf("the backup is inconsistent: %v", copies)
	}
	return copies["d"]
}

func TestABackupIsConsistentWhileMessagesMove(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		defer circulate(t, c, false)()
		rng, transactions := rand.New(rand.NewPCG(uint64(*seed), 1)), 0
		for round := range 12 {
			time.Sleep(time.Duration(rng.IntN(50)) * time.Millisecond)
			restore := c.delayClass(c.linksFrom(round%3), otherCalls, time.Duration(rng.IntN(60))*time.Millisecond)
			var concurrent sync.WaitGroup
			if round%4 == 3 {
				concurrent.Go(func() { wantConsistentRings(t, takeBackup(c.Machines[(round+1)%3], "", nil)) })
			}
			began := time.Now()
			transactions = wantConsistentRings(t, takeBackup(c.Machines[round%3], "", nil))
			if took := time.Since(began); took > 3*time.Second {
				t.Errorf("backup %d took %v", round, took)
			}
			concurrent.Wait()
			restore()
		}
		if transactions < 12 {
			t.Errorf("only %d transactions were committed", transactions)
		}
	})
}

func TestABackupIsConsistentDespiteFaults(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		defer circulate(t, c, true)()
		rng := rand.New(rand.NewPCG(uint64(*seed), 2))
		for round := range 6 {
			victim := c.Machines[1+round%2]
			var fault sync.WaitGroup
			fault.Go(func() {
				time.Sleep(time.Duration(30+rng.IntN(120)) * time.Millisecond)
				if round%3 == 2 { // in every third round, delay calls between nodes for longer than a backup may pause a group
					defer c.delayClass(c.linksFrom(0), otherCalls, 1200*time.Millisecond)()
					time.Sleep(time.Second)
					return
				}
				[]func(){victim.Kill, victim.Stop}[round%3]()
				victim.Start()
				victim.SlowDisk(5 * time.Millisecond)
			})
			wantConsistentRings(t, takeBackup(c.Machines[0], "", nil))
			fault.Wait()
			c.AwaitReady(time.Minute)
		}
	})
}

func TestBackupIncludesAMessageMovingThroughShortLivedQueues(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		s := c.Connect("setup", c.Machines[1])
		s.Must(&wire.ConfirmSelect{}, &wire.QueueDeclare{Queue: "0", Durable: true})
		s.PublishTo("0", "token")
		s.AwaitConfirms(time.Second)
		ctx, cancel := context.WithCancel(t.Context())
		r, hops := &circulation{t: t, c: c, ctx: ctx}, 0
		defer r.workers.Wait()
		defer cancel()
		r.repeat(&wire.ConfirmSelect{}, false, func(s *Script) error {
			hops++
			from, to := fmt.Sprint(hops-1), fmt.Sprint(hops)
			s.Must(&wire.QueueDeclare{Queue: to, Durable: true})
			defer s.Must(&wire.QueueDelete{Queue: from})
			return forwardOne(s, from, to, func(string) { s.AwaitConfirms(time.Second) })
		})
		defer c.delayClass(c.linksFrom(2), otherCalls, 30*time.Millisecond)()
		for range 5 {
			if copies := copiesIn(t, takeBackup(c.Machines[2], "", nil)); copies["token"] == 0 {
				t.Error("the message is in no queue")
			}
		}
	}, spread)
}

func TestABackupWaitsForTheDeadLettersOfADeletedQueue(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "target", 0)
		s := c.Connect("client", c.Machines[1])
		s.Must(&wire.ConfirmSelect{}, &wire.QueueDeclare{Queue: "source", Durable: true, Arguments: wire.Table{
			"x-message-ttl": int32(0), "x-dead-letter-exchange": "amq.fanout",
			"x-queue-type": "quorum", "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"}})
		s.PublishTo("source", "token")
		s.AwaitConfirms(time.Second)
		time.Sleep(100 * time.Millisecond)
		s.Must(&wire.QueueDelete{Queue: "source"})
		var binding sync.WaitGroup
		defer binding.Wait()
		binding.Go(func() {
			time.Sleep(time.Second)
			s.Must(&wire.QueueBind{Queue: "target", Exchange: "amq.fanout"})
		})
		wantBackup(t, takeBackup(c.Machines[0], "", nil), map[string]string{"queue target": "next 2: token"})
	})
}

func TestPublishersResumeIfANodeIsPartitionedWhileItTakesABackup(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "q", 0)
		s := c.Publisher("client", c.Machines[0])
		defer c.delayClass(c.linksFrom(2), otherCalls, 100*time.Millisecond)()
		status := make(chan int, 1)
		go func() { status <- takeBackup(c.Machines[2], "", nil).Code }()
		for sent := 0; s.Confirmed() == sent; sent++ {
			if len(status) > 0 {
				t.Fatal("the backup did not pause the publisher")
			}
			s.PublishTo("q", "x")
			time.Sleep(30 * time.Millisecond)
		}
		defer c.Isolate(2)()
		s.AwaitConfirms(1100 * time.Millisecond)
		if code := <-status; code != http.StatusServiceUnavailable {
			t.Errorf("the backup ended with status %d", code)
		}
	})
}
