package amqp10_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
)

// committer commits to an in-memory broker.
type committer struct {
	b       *coretest.Broker
	results chan error // if set, each commit receives its result from this channel
}

func (c committer) Commit(ctx context.Context, messages []queue.Routed, settlements []core.Settlement) error {
	if c.results != nil {
		if err := <-c.results; err != nil {
			return err
		}
	}
	for _, m := range messages {
		if err := c.b.Publish(ctx, m.Queues, &m.Message, confirm.Receipt{}); err != nil {
			return err
		}
	}
	for _, s := range settlements {
		s.Subscription.Settle(s.Outcome, s.Ranges)
	}
	return nil
}

// delayCommits makes each commit wait for a result from the channel.
func (r *rig) delayCommits() chan<- error {
	results := make(chan error)
	r.coreCfg.Committer = committer{r.Broker, results}
	r.t.Cleanup(func() { close(results) })
	return results
}

// control sends a declare or discharge on the coordinator link (handle 0) and returns its delivery ID, without waiting for the outcome.
func control(j *amqp10test.JMS, request interface{ Append([]byte) []byte }) uint32 {
	return j.Publish(0, request.Append(wire10.AppendDescriptor(nil, wire10.CodeValue)))
}

// jmsDuringAlarm returns a client with three links. Link 0 is a coordinator, link 1 publishes to the blocked queue "slow", and link 2
// consumes from the queue "q".
func (r *rig) jmsDuringAlarm(t *testing.T) (j *amqp10test.JMS, clear func()) {
	r.declare("slow")
	alarm := &queueAlarm{r.Queue("/", "slow").ID, make(chan struct{})}
	r.coreCfg.Alarms = alarm
	j = r.jms("a")
	j.Coordinate(0)
	j.Produce(1, "slow", "queue")
	wantCondition(t, j.Consume(2, "k", amqp10test.JMSSource("q", "", "queue")), "")
	return j, func() { close(alarm.cleared) }
}

func TestAlarmBlocksPublishingTransactionsButNotAckOnlyTransactions(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		j, clear := r.jmsDuringAlarm(t)
		blocked := j.Declare(0)
		publishPresettledTo(j, 3, "slow", "first")
		j.Send(0, inTransaction(j.Transfer(3), blocked), amqp10test.Data("second"))
		commit := control(j, &wire10.Discharge{TxnID: blocked})

		r.Put("/", "q", "a")
		j.Take(2, nil, "a")
		r.Put("/", "q", "b")
		txn := j.Declare(0)
		j.Take(2, txn, "b")
		wantCondition(t, j.Discharge(0, txn, false), "")
		r.expectQueue(0, 0)
		j.ExpectNothing()

		clear()
		expectOutcome[wire10.Accepted](t, j.Client, commit)
		wantCondition(t, j.Consume(4, "slow", amqp10test.JMSSource("slow", "", "queue")), "")
		j.Take(4, nil, "first second")
	})
}

// publishPresettledTo attaches a link and sends a presettled message on it.
func publishPresettledTo(j *amqp10test.JMS, handle uint32, queue, text string) {
	j.AttachSender(handle, "/queues/"+queue)
	publishPresettled(j.Client, handle, amqp10test.Data(text))
}

func inTransaction(t *wire10.Transfer, txn []byte) *wire10.Transfer {
	t.Settled, t.State = true, wire10.TransactionalState{TxnID: txn}
	return t
}

func TestRollbackDiscardsMessagesBlockedByAnAlarm(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		j, clear := r.jmsDuringAlarm(t)
		txn := j.Declare(0)
		j.Start(1, txn, amqp10test.Data("dropped"))
		wantCondition(t, j.Discharge(0, txn, true), "")
		clear()
		amqp10test.Expect[*wire10.Disposition](j.Client)
		putTexts(j, 1, nil, "kept")
		if n := r.ready("slow"); n != 1 {
			t.Errorf("%d messages, want 1", n)
		}
	})
}

func TestCommitFailsIfALinkDetachesWhileItsMessageIsBlocked(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		j, _ := r.jmsDuringAlarm(t)
		r.Put("/", "q", "a")
		txn := j.Declare(0)
		j.Take(2, txn, "a")
		id := j.Transfer(1)
		id.State = wire10.TransactionalState{TxnID: txn}
		j.Send(0, id, amqp10test.Data("held"))
		commit := control(j, &wire10.Discharge{TxnID: txn})
		j.Send(0, &wire10.Detach{Handle: 1, Closed: true})
		expectOutcome[wire10.Released](t, j.Client, id.DeliveryID.Value)
		amqp10test.Expect[*wire10.Detach](j.Client)
		wantCondition(t, expectOutcome[wire10.Rejected](t, j.Client, commit).Error.Condition, wire10.TransactionRollback)
		r.expectQueue(1, 0)
	})
}

// startCommit commits a transaction without waiting for the outcome. The transaction consumes "a" from the queue "q" on link 2 and
// publishes "result" to the queue "out" on link 1.
func (r *rig) startCommit(t *testing.T) (j *amqp10test.JMS, commit uint32) {
	r.fillQueue("a")
	j = r.jms("a")
	j.Coordinate(0)
	j.Produce(1, "out", "queue")
	wantCondition(t, j.Consume(2, "k", amqp10test.JMSSource("q", "", "queue")), "")
	txn := j.Declare(0)
	j.Take(2, txn, "a")
	putTexts(j, 1, txn, "result")
	return j, control(j, &wire10.Discharge{TxnID: txn})
}

func TestSlowCommitDoesNotBlockItsConnection(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		results := r.delayCommits()
		j, commit := r.startCommit(t)
		declare := control(j, &wire10.Declare{})
		j.Begin(1)
		j.Channel = 0
		r.Put("/", "q", "b")
		j.Take(2, nil, "b")
		r.expectQueue(0, 1)
		publishPresettledTo(j, 3, "out", "later")
		j.ExpectNothing()

		results <- nil
		outcomes := make(map[uint32]wire10.DeliveryState)
		for range 2 {
			d := amqp10test.Expect[*wire10.Disposition](j.Client)
			outcomes[d.First] = d.State
		}
		if _, declared := outcomes[declare].(wire10.Declared); !declared || outcomes[commit] != (wire10.Accepted{}) {
			t.Fatalf("outcomes %v", outcomes)
		}
		r.expectQueue(0, 0)
		wantCondition(t, j.Consume(4, "out", amqp10test.JMSSource("out", "", "queue")), "")
		j.Take(4, nil, "result later")
	})
}

func TestCommitWaitsForEarlierUnconfirmedMessages(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		j := r.jms("a")
		j.Coordinate(0)
		j.Produce(1, "q", "queue")
		subscription := amqp10test.Durable(amqp10test.JMSSource("t", "", "topic"))
		wantCondition(t, j.Consume(2, "sub", subscription), "")
		j.Leave(2, false)
		txn := j.Declare(0)
		r.HoldConfirms()
		j.Start(1, nil, amqp10test.Data("first"))
		putTexts(j, 1, txn, "second")
		control(j, &wire10.Discharge{TxnID: txn})
		j.Begin(1)
		j.Channel = 0
		// Resuming a subscription also waits for the unconfirmed message, up to a timeout.
		wantCondition(t, j.Consume(2, "sub", subscription), "")
		r.expectQueue(1, 0)
		r.ReleaseConfirms(nil, 1)
		r.expectQueue(2, 0)
	})
}

// A commit with an unknown result may have succeeded. It must not get the "rejected" outcome, which Qpid JMS takes to mean a rollback.
func TestUnknownCommitResultDetachesTheCoordinator(t *testing.T) {
	for _, result := range []error{leader.ErrTxUnknown, leader.ErrTxUnfinished} {
		run(t, func(t *testing.T, r *rig) {
			results := r.delayCommits()
			j, _ := r.startCommit(t)
			control(j, &wire10.Declare{})
			synctest.Wait()
			results <- result
			wantCondition(t, j.Detached(), wire10.InternalError)
			j.Coordinate(0)
			j.Take(2, j.Declare(0), "a!")
		})
	}
}

func TestDetachWaitsForTheCommit(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		results := r.delayCommits()
		j, commit := r.startCommit(t)
		j.Send(0, &wire10.Detach{Handle: 2, Closed: true})
		j.ExpectNothing()
		results <- nil
		expectOutcome[wire10.Accepted](t, j.Client, commit)
		amqp10test.Expect[*wire10.Detach](j.Client)
		r.expectQueue(0, 0)
	})
}

func TestCommitOutlivesItsConnection(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		results := r.delayCommits()
		j, _ := r.startCommit(t)
		synctest.Wait()
		j.Conn.Close()
		synctest.Wait()
		if r.broker.Open() != 0 {
			t.Error("the connection is still open")
		}
		if results <- nil; r.ready("out") != 1 {
			t.Error("the commit was dropped")
		}
	})
}

// After the wait for a slow commit times out, there must still be enough time to end the link.
func TestSlowCommitDoesNotPreventTemporaryQueueDeletion(t *testing.T) {
	for _, ending := range []wire10.Performative{&wire10.Detach{Handle: 3, Closed: true}, &wire10.End{}} {
		run(t, func(t *testing.T, r *rig) {
			r.delayCommits()
			j, _ := r.startCommit(t)
			j.Produce(3, "", "temporary-queue")
			began := time.Now()
			j.Send(0, ending)
			if f := j.Next(); f.Body.Code() != ending.Code() || time.Since(began) != 5*time.Second {
				t.Errorf("%T: got %v after %v", ending, f, time.Since(began))
			}
			r.wantQueueCount(2)
		})
	}
}

func TestOnlyTheFirstLinkDetachWaitsForASlowTransactionCommit(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.delayCommits()
		j, _ := r.startCommit(t)
		began := time.Now()
		j.Leave(1, true)
		j.Leave(2, true)
		if time.Since(began) != 5*time.Second {
			t.Errorf("waited %v", time.Since(began))
		}
	})
}

func TestCloseFlushesMessagesWaitingForASlowCommit(t *testing.T) {
	for _, ending := range []wire10.Performative{&wire10.End{}, &wire10.Close{}} {
		run(t, func(t *testing.T, r *rig) {
			r.delayCommits()
			r.declare("other")
			j, _ := r.startCommit(t)
			publishPresettledTo(j, 3, "other", "later")
			j.Send(0, ending)
			if f := j.Next(); f.Body.Code() != ending.Code() || r.ready("other") != 1 {
				t.Errorf("%T: got %v with %d messages", ending, f, r.ready("other"))
			}
		})
	}
}

// Qpid JMS does not wait for the outcomes of transactional publishes, so only the commit can report a lost message.
func TestCommitFailsIfItsTargetQueueWasDeleted(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		j := r.jms("a")
		j.Coordinate(0)
		j.Produce(1, "q", "queue")
		txn := j.Declare(0)
		must(r.Apply(t.Context(), topology.DeleteQueue{VHost: "/", Name: "q"}))
		j.Exchange(1, txn, amqp10test.Data("lost"))
		wantCondition(t, j.Detached(), wire10.ResourceDeleted)
		wantCondition(t, j.Discharge(0, txn, false), wire10.TransactionRollback)
	})
}
