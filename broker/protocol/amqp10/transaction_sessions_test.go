package amqp10_test

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire10"
)

// splitClient has its coordinator in a separate session, as AMQP.Net Lite does. On channel 0, link 1 publishes to the queue "out" and
// link 2 consumes from the queue "q". On channel 1, link 0 is the coordinator.
type splitClient struct {
	*amqp10test.JMS
	t   *testing.T
	txn []byte
}

// splitTransaction returns a client whose open transaction consumes "a" and publishes "result".
func (r *rig) splitTransaction(t *testing.T) *splitClient {
	r.fillQueue("a")
	r.declare("out")
	c := &splitClient{JMS: r.jms("a"), t: t}
	c.Produce(1, "out", "queue")
	wantCondition(t, c.Consume(2, "k", amqp10test.JMSSource("q", "", "queue")), "")
	c.Begin(1)
	c.Coordinate(0)
	c.txn = c.Declare(0)
	c.Channel = 0
	c.Take(2, c.txn, "a")
	putTexts(c.JMS, 1, c.txn, "result")
	return c
}

func (c *splitClient) discharge(fail bool) wire10.Symbol {
	c.t.Helper()
	c.Channel = 1
	defer func() { c.Channel = 0 }()
	return c.Discharge(0, c.txn, fail)
}

// startCommit asks for the commit without waiting for the outcome, and returns the request's delivery ID.
func (c *splitClient) startCommit() uint32 {
	c.Channel = 1
	defer func() { c.Channel = 0 }()
	return control(c.JMS, &wire10.Discharge{TxnID: c.txn})
}

func (c *splitClient) end(channel uint16) {
	c.t.Helper()
	c.Send(channel, &wire10.End{})
	amqp10test.Expect[*wire10.End](c.Client)
}

// breakSession makes the server end the session on channel 0. The client does not respond.
func (c *splitClient) breakSession() {
	c.t.Helper()
	c.Send(0, &wire10.Detach{Handle: 99})
	amqp10test.Expect[*wire10.End](c.Client)
}

func (r *rig) wantResults(inputs, results uint64) {
	r.t.Helper()
	r.expectQueue(inputs, 0)
	if got := r.ready("out"); got != results {
		r.t.Errorf("%d results, want %d", got, results)
	}
}

func TestCoordinatorOffersTransactionsAcrossSessions(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c, a := r.connect(), amqp10test.SenderAttach(0, "")
		a.Target, a.Coordinator = nil, &wire10.Coordinator{}
		c.Send(0, a)
		if got := amqp10test.Expect[*wire10.Attach](c).Coordinator.Capabilities; !slices.Contains(got, "amqp:multi-ssns-per-txn") {
			t.Errorf("capabilities %v", got)
		}
	})
}

func TestTransactionAcrossSessionsTakesEffectEntirelyOrNotAtAll(t *testing.T) {
	for name, test := range map[string]struct {
		finish    func(*splitClient)
		committed bool
	}{
		"commit":                       {func(c *splitClient) { wantCondition(c.t, c.discharge(false), "") }, true},
		"rollback":                     {func(c *splitClient) { wantCondition(c.t, c.discharge(true), "") }, false},
		"the coordinator session ends": {func(c *splitClient) { c.end(1) }, false},
		"the connection closes":        {func(c *splitClient) { c.Close() }, false},
		"the connection is lost":       {func(c *splitClient) { c.Conn.Close() }, false},
		"the consumer detaches": {func(c *splitClient) {
			c.Leave(2, true)
			wantCondition(c.t, c.discharge(false), wire10.TransactionRollback)
		}, false},
		"the consumer session ends": {func(c *splitClient) {
			c.end(0)
			wantCondition(c.t, c.discharge(false), wire10.TransactionRollback)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				c := r.splitTransaction(t)
				r.expectQueue(0, 1)
				test.finish(c)
				if test.committed {
					r.wantResults(0, 1)
				} else {
					r.wantResults(1, 0)
				}
			})
		})
	}
}

func TestTransactionKeepsTheMessagesOfASessionOnlyIfItEndsWithoutError(t *testing.T) {
	for _, broken := range []bool{false, true} {
		run(t, func(t *testing.T, r *rig) {
			c := r.splitTransaction(t)
			wantCondition(t, c.discharge(true), "")
			c.Channel = 1
			c.txn = c.Declare(0)
			c.Channel = 0
			putTexts(c.JMS, 1, c.txn, "result")
			if broken {
				c.breakSession()
				wantCondition(t, c.discharge(false), wire10.TransactionRollback)
				r.wantResults(1, 0)
			} else {
				c.end(0)
				wantCondition(t, c.discharge(false), "")
				r.wantResults(1, 1)
			}
		})
	}
}

// The client may use a session before it learns that the server has ended it. The commit must not succeed without the discarded frames.
func TestCommitFailsIfAnotherSessionDiscardedOneOfItsFrames(t *testing.T) {
	settle := func(c *splitClient, first, last uint32) {
		c.Settle(first, last, wire10.TransactionalState{TxnID: c.txn, Outcome: wire10.Accepted{}})
	}
	for name, lose := range map[string]func(*splitClient){
		"late transfer":    func(c *splitClient) { c.breakSession(); c.Start(1, c.txn, amqp10test.Data("lost")) },
		"late disposition": func(c *splitClient) { c.breakSession(); settle(c, 0, 0) },
		"invalid transfer": func(c *splitClient) {
			c.Start(99, c.txn, amqp10test.Data("lost"))
			amqp10test.Expect[*wire10.End](c.Client)
		},
		"invalid disposition": func(c *splitClient) { settle(c, 1, 0); amqp10test.Expect[*wire10.End](c.Client) },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				c := &splitClient{JMS: r.jms("a"), t: t}
				c.Produce(1, "out", "queue")
				c.Begin(1)
				c.Coordinate(0)
				c.Produce(1, "out", "queue")
				c.txn = c.Declare(0)
				putTexts(c.JMS, 1, c.txn, "result")
				c.Channel = 0
				lose(c)
				wantCondition(t, c.discharge(false), wire10.TransactionRollback)
				if n := r.ready("out"); n != 0 {
					t.Errorf("%d messages were committed", n)
				}
			})
		})
	}
}

func TestEndOfAConsumerWaitsForTheCommitOfAnotherSession(t *testing.T) {
	for _, ending := range []wire10.Performative{&wire10.Detach{Handle: 2, Closed: true}, &wire10.End{}, &wire10.Close{}} {
		run(t, func(t *testing.T, r *rig) {
			results := r.delayCommits()
			c := r.splitTransaction(t)
			c.startCommit()
			c.Send(0, ending)
			r.expectQueue(0, 1)
			results <- nil
			for c.Next().Body.Code() != ending.Code() {
			}
			r.wantResults(0, 1)
		})
	}
}

func TestTransactionKeepsItsPlaceAmongTheMessagesOfAnotherSession(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.splitTransaction(t)
		r.HoldConfirms()
		c.Start(1, nil, amqp10test.Data("before"))
		c.startCommit()
		c.Start(1, nil, amqp10test.Data("after"))
		if n := r.ready("out"); n != 1 {
			t.Fatalf("%d messages while the first is unconfirmed, want 1", n)
		}
		r.ReleaseConfirms(nil, 1)
		synctest.Wait()
		reader := r.jms("b")
		wantCondition(t, reader.Consume(0, "k", amqp10test.JMSSource("out", "", "queue")), "")
		reader.Take(0, nil, "before result after")
	})
}

func TestCommitWaitsForAMessageThatAnAlarmHoldsInAnotherSession(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		j, clear := r.jmsDuringAlarm(t)
		txn := j.Declare(0)
		j.Begin(1)
		j.AttachSender(0, "/queues/slow")
		j.Send(1, inTransaction(j.Transfer(0), txn), amqp10test.Data("held"))
		j.Channel = 0
		commit := control(j, &wire10.Discharge{TxnID: txn})
		j.ExpectNothing()
		clear()
		expectOutcome[wire10.Accepted](t, j.Client, commit)
		if n := r.ready("slow"); n != 1 {
			t.Errorf("%d messages, want 1", n)
		}
	})
}

func TestCommitSettlesTheDeliveriesOfAnotherSessionOnce(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		outcomes := make(chan leader.Outcome, 8)
		r.coreCfg.Queues = watchedQueues{r.coreCfg.Queues, outcomes}
		wantCondition(t, r.splitTransaction(t).discharge(false), "")
		synctest.Wait()
		if len(outcomes) != 1 {
			t.Errorf("the queue got %d settlements, want 1", len(outcomes))
		}
	})
}

func TestTransactionIsUnknownToOtherConnections(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		txn := r.splitTransaction(t).txn
		for _, id := range [][]byte{txn, txn[:1], {}} {
			other := r.jms("b")
			other.Begin(1)
			other.Produce(1, "out", "queue")
			other.Start(1, id, amqp10test.Data("intruder"))
			wantCondition(t, other.Detached(), wire10.TransactionUnknownID)
		}
	})
}
