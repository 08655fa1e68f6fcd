package streamtrack

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/cluster/internal/streamgroup"
	"github.com/warrenmq/warren/cluster/peer/memconn"
)

// link lets one service call another, and returns a function that ends the link.
func (f *fixture) link(network *memconn.Network, from, to *Service) (stop func()) {
	caller, address := from.server.cfg.Self, to.server.cfg.Self.Node+":1"
	listener, err := network.Listen(address)
	f.check(err)
	server := grpc.NewServer()
	to.Register(server)
	conn, err := grpc.NewClient("passthrough:///"+address,
		grpc.WithContextDialer(network.Dialer(caller.Node)), grpc.WithTransportCredentials(insecure.NewCredentials()))
	f.check(err)
	from.server.cfg.Conn = func(string) (*grpc.ClientConn, error) { return conn, nil }
	to.server.cfg.Caller = func(context.Context) (leader.EdgeID, bool) { return caller, true }
	go server.Serve(listener)
	return func() { conn.Close(); server.Stop() }
}

func TestHandoverBetweenNodesDoesNotWaitForAPeriodicReport(t *testing.T) {
	for _, leaderFirst := range []bool{true, false} {
		run(t, func(f *fixture) {
			cfg, network := *f.server.cfg, memconn.New()
			cfg.Self.Node = "follower"
			older, younger := &fixture{Service: New(cfg), t: f.t}, f
			defer f.link(network, f.Service, older.Service)()
			defer f.link(network, older.Service, f.Service)()
			defer older.workers.stop()
			if leaderFirst {
				older, younger = younger, older
			}
			time.Sleep(time.Minute + time.Millisecond)
			began := time.Now()
			expect := func(changes chan bool, want bool) {
				f.t.Helper()
				synctest.Wait()
				if got := <-changes; got != want || time.Since(began) > streamgroup.ReportInterval/100 {
					f.t.Fatalf("active = %v after %v, want %v at once", got, time.Since(began), want)
				}
			}
			first, firstChanges, err := older.join("super")
			f.check(err)
			expect(firstChanges, true)
			second, secondChanges, err := younger.join("super")
			f.check(err)
			expect(firstChanges, false)
			if ok, _ := second.MayDeliver(); ok {
				f.t.Fatal("the second member is active before the first has answered its deactivation")
			}
			first.Deactivated()
			expect(secondChanges, true)
			second.Leave()
			expect(firstChanges, true)
		})
	}
}
