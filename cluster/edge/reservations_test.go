package edge

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/budget"
)

const largeReservation = 1 << 20

// reservingEdges returns two edges with tiny memory budgets. The leader has the only replica of every group.
func reservingEdges(t *testing.T) (sender, leader *Edge) {
	leader = New(Config{Memory: budget.New(1)})
	cfg := remoteEdge(t, leader).cfg
	cfg.Memory, cfg.Replicas = budget.New(1), func(uint64) []string { return []string{"self"} }
	return New(cfg), leader
}

func TestALargeEntryWaitsForMemoryOnItsReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sender, leader := reservingEdges(t)
		wantHeld := func(when string, onSender, onLeader int64) {
			synctest.Wait()
			if s, l := sender.publishing.gate.Held(), leader.publishing.gate.Held(); s != onSender || l != onLeader {
				t.Errorf("%s, the sender holds %d bytes and the leader %d", when, s, l)
			}
		}
		began := time.Now()
		other, err := leader.publishing.reserve(t.Context(), largeReservation)
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(4*time.Second, func() { leader.publishing.release(other) })

		impatient, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = sender.reserve(impatient, largeReservation, Target{Group: 1})
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a publisher that gave up got %v", err)
		}
		wantHeld("after a canceled wait", 0, largeReservation)

		publisher, disconnect := context.WithCancel(t.Context())
		r, err := sender.reserve(publisher, largeReservation, Target{Group: 1})
		if err != nil || time.Since(began) != 4*time.Second {
			t.Errorf("reserve returned %v after %v", err, time.Since(began))
		}
		disconnect()
		wantHeld("until the commit", largeReservation, largeReservation)
		sender.publishing.release(r)
		wantHeld("after the commit", 0, 0)
	})
}

func TestASilentReplicaDelaysOnlyTheFirstLargeEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent, err := grpc.NewClient("passthrough:///silent", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			}))
		if err != nil {
			t.Fatal(err)
		}
		defer silent.Close()
		sender, _ := reservingEdges(t)
		sender.cfg.Conns = oneConn{silent}
		began := time.Now()
		for range 2 {
			r, err := sender.reserve(t.Context(), largeReservation, Target{Group: 1})
			if err != nil || time.Since(began) != reserveTimeout {
				t.Errorf("reserve returned %v after %v", err, time.Since(began))
			}
			sender.publishing.release(r)
		}
	})
}

func TestALargeTransactionNeedsMemoryForOnlyOnePart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTxRig(t)
		e := r.newEdge(2)
		e.cfg.Memory = budget.New(1)
		body := strings.Repeat("x", scarceBytes/2)
		messages := []queue.Routed{routed(body, txLocal, txLeft, txRight)}
		memory, _, err := e.reserveCommit(t.Context(), messages)
		if err != nil || memory.bytes >= 2*len(body) {
			t.Errorf("reserved %d bytes with the error %v", memory.bytes, err)
		}
		if err := e.Commit(t.Context(), Transaction{Messages: messages}); err != nil {
			t.Fatal(err)
		}
		for _, id := range messages[0].Queues {
			r.want(id, body)
		}
	})
}
