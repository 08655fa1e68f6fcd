package stomp

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/queue"
)

var errFull = errors.New("the queue is full")

func TestReceiptsAreSentInOrderAfterTheirMessagesAreConfirmed(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a := r.connect()
		r.HoldConfirms()
		a.send("SEND|destination:q|receipt:1", "SEND|destination:q|receipt:", "BEGIN|transaction:t|receipt:3", "SEND|destination:q|receipt:4", "DISCONNECT|receipt:5")
		r.ReleaseConfirms(nil, 2)
		time.Sleep(time.Minute)
		a.expectNothing()
		r.ReleaseConfirms(nil, 1)
		a.expect("RECEIPT|receipt-id:1")
		a.expect("RECEIPT|receipt-id:")
		a.expect("RECEIPT|receipt-id:3")
		a.expectNothing()
		r.ReleaseConfirms(nil, 4)
		a.expect("RECEIPT|receipt-id:4")
		a.expectLast("RECEIPT|receipt-id:5")
	})
}

func TestErrorIsSentAfterEarlierReceiptsAndSuppressesLaterOnes(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a := r.connect()
		r.HoldConfirms()
		a.send("SEND|destination:q|receipt:1", "SEND|destination:q|receipt:2", "SEND|destination:q|receipt:3", "HELLO|receipt:4")
		r.ReleaseConfirms(nil, 3)
		r.ReleaseConfirms(errFull, 2)
		a.expectNothing()
		r.ReleaseConfirms(nil, 1)
		a.expect("RECEIPT|receipt-id:1")
		a.expectLast("ERROR|message:Message refused|receipt-id:2")
	})
}

func TestDisconnectReceiptIsSentOnlyIfEarlierSendsWereCommitted(t *testing.T) {
	for outcome, want := range map[string]string{
		"committed": "RECEIPT|receipt-id:bye", "refused": "ERROR|message:Message refused", "unknown": "ERROR|message:Not committed|receipt-id:bye",
	} {
		run(t, func(t *testing.T, r *rig) {
			a := r.connect()
			r.HoldConfirms()
			a.send("SEND|destination:q", "DISCONNECT|receipt:bye")
			a.expectNothing()
			switch outcome {
			case "committed":
				r.ReleaseConfirms(nil, 1)
			case "refused":
				r.ReleaseConfirms(errFull, 1)
			}
			a.expectLast(want)
		})
	}
}

func TestWaitingReceiptsAreBounded(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a := r.connect()
		r.HoldConfirms()
		const idSize, fit = 60_000, maxWaitingReceiptBytes/(60_000+receiptBytes) + 1
		for range fit + 2 {
			a.send("SEND|destination:q|receipt:" + strings.Repeat("x", idSize))
		}
		if n := r.ready("q"); n != fit {
			t.Errorf("%d messages were read, want %d", n, fit)
		}
		r.ReleaseConfirms(nil, 1)
		if n := r.ready("q"); n != fit+1 {
			t.Errorf("%d messages were read after a commit, want %d", n, fit+1)
		}
	})
}

func TestDeletedQueueIsDeclaredAgain(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a := r.connect()
		for _, f := range []string{"SEND", "SEND", "SUBSCRIBE|id:1"} {
			if q := r.Queue("/", "q"); q != nil {
				must(r.Delete(t.Context(), *q, false, false, ""))
			}
			a.send(f + "|destination:/queue/q|receipt:r")
			a.expect("RECEIPT")
			if n := r.ready("q"); f == "SEND" && n != 1 {
				t.Fatalf("%d messages after SEND", n)
			}
		}
	})
}

// alarm blocks every queue until it is cleared.
type alarm struct {
	cleared chan struct{}
}

func (a alarm) Blocked([]queue.ID) (string, <-chan struct{}, bool) {
	select {
	case <-a.cleared:
		return "", nil, false
	default:
		return "low on disk", a.cleared, true
	}
}

func TestAlarmBlocksSendButNotDeliveries(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		disk := alarm{make(chan struct{})}
		r.coreCfg.Alarms = disk
		a, b := r.connect("heart-beat:1000,0"), r.connect()
		a.send("SUBSCRIBE|id:1|destination:in", "SEND|destination:out|receipt:1")
		b.send("SEND|destination:out")
		time.Sleep(time.Minute)
		r.Put("/", "in", "delivered")
		a.expect("MESSAGE||delivered")
		list := r.broker.Connections("")
		if list[0].State != "blocked" || !r.broker.Close(list[1].Name, "enough") {
			t.Errorf("connections: %+v", list)
		}
		b.expectLast("ERROR|message:connection_forced||CONNECTION_FORCED - enough")
		close(disk.cleared)
		a.expect("RECEIPT|receipt-id:1")
	})
}

func TestTransactionAppliesAcksOnlyAfterItsPublishesAreConfirmed(t *testing.T) {
	for _, outcome := range []error{nil, errFull} {
		run(t, func(t *testing.T, r *rig) {
			settled := make(chan struct{})
			release := sync.OnceFunc(func() { close(settled) })
			defer release()
			r.OnSettled = func(context.Context) error { <-settled; return nil }
			a := r.connect()
			a.send("SUBSCRIBE|id:1|destination:in|ack:client")
			r.Put("/", "in", "job")
			ack := "ACK|transaction:t|id:" + a.expect("MESSAGE").Header("ack")
			r.HoldConfirms()
			a.send("BEGIN|transaction:t", ack, ack, "SEND|destination:out|transaction:t|receipt:send", "COMMIT|transaction:t|receipt:commit")
			if n := r.Held("/", "in"); n != 1 {
				t.Fatalf("%d messages are unacknowledged during the commit, want 1", n)
			}
			r.ReleaseConfirms(outcome, 1)
			if outcome != nil {
				a.expectLast("ERROR|receipt-id:commit||partial tx completion")
				if n := r.ready("in"); n != 1 {
					t.Errorf("%d messages were requeued, want 1", n)
				}
				return
			}
			a.expectNothing()
			release()
			a.expect("RECEIPT|receipt-id:send")
			a.expect("RECEIPT|receipt-id:commit")
			if n := r.Held("/", "in"); n != 0 {
				t.Errorf("%d messages are unacknowledged after the commit", n)
			}
		})
	}
}

func TestTransactionWithADuplicateAckPublishesNothing(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a := r.connect()
		a.send("SUBSCRIBE|id:1|destination:in|ack:client", "SEND|destination:in")
		id := a.expect("MESSAGE").Header("ack")
		a.send("BEGIN|transaction:t", "SEND|destination:out|transaction:t", "ACK|transaction:t|id:"+id, "ACK|id:"+id, "COMMIT|transaction:t")
		a.expectLast("ERROR||unknown delivery tag 1")
		if n := r.ready("out"); n != 0 {
			t.Errorf("%d messages were published", n)
		}
	})
}

func TestBufferedBytesAreBounded(t *testing.T) {
	send := "SEND|destination:q|transaction:t||" + strings.Repeat("x", 1000)
	for _, excess := range []func(*client){
		func(a *client) { a.send("BEGIN|transaction:t", send, send, send) },
		func(a *client) {
			for i := range 10 {
				a.send("BEGIN|transaction:" + string(rune('a'+i)))
			}
		},
		func(a *client) { must(a.Conn.Write([]byte("SEND\n\n" + strings.Repeat("x", 5000)))) },
	} {
		run(t, func(t *testing.T, r *rig) {
			r.coreCfg.MaxMessageBytes = 1000 // the buffer limit is 4 times this size
			a := r.connect()
			for _, end := range []string{"ABORT", "COMMIT", "ABORT", "COMMIT", "ABORT", "COMMIT"} {
				a.send("BEGIN|transaction:t", send, end+"|transaction:t")
			}
			a.expectNothing()
			excess(a)
			a.expectLast("ERROR|message:resource_error||more than 4000 bytes")
		})
	}
}

func TestChannelListing(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a := r.connect()
		a.send("SUBSCRIBE|id:1|destination:q|ack:client|prefetch-count:7", "SEND|destination:q|receipt:1", "BEGIN|transaction:t", "SEND|destination:q|transaction:t")
		synctest.Wait()
		got := r.broker.Channels("")[0]
		want := core.ChannelInfo{Number: 1, Confirms: true, Prefetch: 7, Consumers: 1, Unacked: 1, Uncommitted: 1}
		want.Connection, want.State, want.OpenedAt, want.Messages, want.History = got.Connection, got.State, got.OpenedAt, got.Messages, got.History
		if got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}
