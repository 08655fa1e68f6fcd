package stomp

import (
	"testing"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/topology"
)

// Spring's broker relay sends all of an application's messages on one connection, so one wrong destination must not close it.
func TestRejectedFrameLeavesTheConnectionOpen(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a := r.connect()
		a.send("SUBSCRIBE|id:1|destination:q|ack:client")
		for _, c := range []struct{ frame, want string }{
			{"SEND|destination:/topic/a/b", "Invalid destination"},
			{"SEND|destination:/temp-queue/t", "Invalid destination"},
			{"SEND|destination:/user/a", "Unknown destination"},
			{"SEND", "Missing destination"},
			{"SEND|destination:q|message-id:1", "Invalid header"},
			{"SEND|destination:q|transaction:t", "Bad transaction"},
			{"SUBSCRIBE|id:2|destination:/app/a", "Unknown destination"},
			{"SUBSCRIBE|destination:/topic/a|durable:true", "Missing Header"},
			{"SUBSCRIBE|id:2|destination:q|ack:never", "Invalid header"},
			{"SEND|destination:q|priority:high", "Invalid header"},
			{"UNSUBSCRIBE|id:2", "No subscription found"},
			{"UNSUBSCRIBE", "Missing destination or id"},
			{"ACK", "Missing header"},
			{"ACK|id:1", "Invalid header"},
			{"ACK|id:T_1@@session-old@@1", "Invalid header"},
			{"NACK|id:T_2@@session-old@@1", "Subscription not found"},
			{"COMMIT", "Missing transaction"},
			{"ABORT|transaction:t", "Bad transaction"},
			{"PING", "Bad command"},
		} {
			a.send(c.frame + "|receipt:r")
			a.expect("ERROR|receipt-id:r|message:" + c.want)
			a.expectNothing()
		}
		a.send("SEND|destination:q||job")
		a.expect("MESSAGE|subscription:1||job")
	})
}

func TestErrorOfARejectedFrameFollowsEarlierReceipts(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a := r.connect()
		r.HoldConfirms()
		a.send("SEND|destination:q|receipt:1", "SEND|destination:/topic/a/b", "SEND|destination:q|receipt:2")
		a.expectNothing()
		r.ReleaseConfirms(nil, 1, 3)
		a.expect("RECEIPT|receipt-id:1")
		a.expect("ERROR|message:Invalid destination")
		a.expect("RECEIPT|receipt-id:2")
	})
}

func TestRejectedFrameOfATransactionPreventsItsCommit(t *testing.T) {
	for rejected, want := range map[string]string{
		"SEND|destination:/topic/a/b|transaction:t": "Invalid destination",
		"SEND|destination:q|transaction:typo":       "Bad transaction",
	} {
		run(t, func(t *testing.T, r *rig) {
			a := r.connect()
			a.send("BEGIN|transaction:t", "SEND|destination:q|transaction:t", rejected, "COMMIT|transaction:t")
			a.expectLast("ERROR|message:" + want)
			if n := r.ready("q"); n != 0 {
				t.Errorf("%s: %d messages were committed", rejected, n)
			}
		})
	}
}

func TestReceiptOfDisconnectDoesNotConfirmARejectedMessage(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a := r.connect()
		a.send("SEND|destination:q|priority:high", "DISCONNECT|receipt:r")
		a.expect("ERROR|message:Invalid header")
		a.expectLast("ERROR|message:Not committed")
	})
}

func TestLoginHeadersMayBeEscaped(t *testing.T) {
	for _, c := range []struct{ frame, user, password, vhost string }{
		{`STOMP|accept-version:1.2|login:a|passcode:p\cq\\|host:v\c1`, "a", `p:q\`, "v:1"}, // as stomp.py sends them
		{`CONNECT|login:corp\\nina|passcode:p|host:v\c1`, `corp\nina`, "p", "v:1"},
		{`CONNECT|accept-version:1.2|login:a|passcode:p|host:v\c1`, "a", "p", "v:1"},
		{`CONNECT|accept-version:1.2|login:corp\nina|passcode:p\cq|host:v\c1`, `corp\nina`, `p\cq`, `v\c1`},
		{`STOMP|accept-version:1.2|login:corp\anna|passcode:p:q\|host:v:1`, `corp\anna`, `p:q\`, "v:1"},
	} {
		run(t, func(t *testing.T, r *rig) {
			must(r.Apply(t.Context(), topology.DeclareVHost{VHost: topology.VHost{Name: c.vhost}}))
			r.coreCfg.Authenticator = auth.New(auth.Config{
				User: func(name string) (auth.User, bool) {
					return auth.User{Name: name, PasswordHash: auth.HashPassword(c.password, [4]byte{})}, name == c.user
				},
				Permission: func(_, vhost string) (auth.Permission, bool) { return r.Permission, vhost == c.vhost },
				VHost:      func(name string) bool { return name == c.vhost },
			})
			a := r.dial()
			a.send(c.frame)
			a.expect("CONNECTED")
			b := r.dial()
			b.send(`STOMP|login:a|passcode:wrong\c`)
			b.expectLast("ERROR|message:Bad CONNECT||Access refused")
		})
	}
}
