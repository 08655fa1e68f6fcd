package roster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/cluster/peer/memconn"
	"github.com/warrenmq/warren/internal/unresponsive"
)

// node is a Roster with a server and fake dependencies.
type node struct {
	*Roster
	t       *testing.T
	network *memconn.Network
	cluster map[string]*node
	id      string
	vhost   map[string]int64
	user    map[string]int64
	clients []string // connection names
	closed  []string
	drained bool
	slow    bool         // Answer waits until its caller gives up
	asked   atomic.Int32 // number of requests for a connection to another node
}

// newCluster connects the named nodes in memory. Tests call it in a synctest bubble, because queries have a short timeout.
func newCluster(t *testing.T, names ...string) map[string]*node {
	network := memconn.New()
	all := make(map[string]*node)
	for _, id := range names {
		n := &node{t: t, network: network, id: id, cluster: all, vhost: map[string]int64{}, user: map[string]int64{}, clients: []string{"client of " + id}}
		var err error
		n.Roster, err = New(Config{Conns: n, Others: n.others, Limits: n, Local: local{n}, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		ln, err := network.Listen(id + ":1")
		if err != nil {
			t.Fatal(err)
		}
		server := grpc.NewServer()
		n.Register(server)
		served := make(chan error, 1)
		go func() { served <- server.Serve(ln) }()
		t.Cleanup(func() {
			server.Stop()
			<-served
		})
		all[id] = n
	}
	return all
}

func (n *node) others() (ids []string) {
	for id := range n.cluster {
		if id != n.id {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

func (n *node) Conn(id string) (*grpc.ClientConn, error) {
	n.asked.Add(1)
	if n.cluster[id] == nil {
		return nil, errors.New("no such node")
	}
	c, err := grpc.NewClient("passthrough:///"+id+":1", grpc.WithContextDialer(n.network.Dialer(n.id)), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err == nil {
		n.t.Cleanup(func() { c.Close() })
	}
	return c, err
}

func (n *node) VHostConnections(vhost string) (int64, bool) { l, ok := n.vhost[vhost]; return l, ok }
func (n *node) UserConnections(user string) (int64, bool)   { l, ok := n.user[user]; return l, ok }

type local struct{ *node }

func (l local) Close(name, reason string) bool {
	if !slices.Contains(l.clients, name) {
		return false
	}
	l.closed = append(l.closed, name+": "+reason)
	return true
}
func (l local) Channels(string) int { return 3 }
func (l local) Answer(ctx context.Context, question []byte) []byte {
	if l.slow {
		<-ctx.Done()
		time.Sleep(time.Millisecond)
	}
	return append(question, " to "+l.id...)
}

func (l local) Maintain(_ context.Context, drained bool) error {
	if l.drained == drained {
		return errors.New("nothing to do")
	}
	l.drained = drained
	return nil
}

func limit(c map[string]*node, set func(*node)) {
	for _, n := range c {
		set(n)
	}
}

func TestLimitsAreEnforcedClusterWide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b", "c")
		ctx := t.Context()
		admit := func(node, vhost, user string) func() {
			t.Helper()
			release, err := c[node].Admit(ctx, vhost, user)
			if err != nil {
				t.Fatalf("%s lets %s into %s: %v", node, user, vhost, err)
			}
			return release
		}
		refuse := func(node, vhost, user, want string) {
			t.Helper()
			_, err := c[node].Admit(ctx, vhost, user)
			if err == nil || err.Error() != want || !errors.Is(err, auth.ErrNotAllowed) {
				t.Errorf("%s refuses %s in %s: %v, want %s", node, user, vhost, err, want)
			}
		}
		first := admit("a", "v", "u")
		if c["a"].asked.Load() != 0 {
			t.Error("others were asked although nothing is limited")
		}
		limit(c, func(n *node) { n.vhost["v"] = 2 })
		admit("b", "v", "x")
		const overVHost = "access to vhost 'v' refused for user 'u': connection limit (2) is reached"
		refuse("c", "v", "u", overVHost)
		refuse("c", "v", "u", overVHost) // refused connections are not counted
		admit("c", "other", "u")
		first()
		admit("c", "v", "u")

		limit(c, func(n *node) { n.user["u"] = 2; delete(n.vhost, "v") }) // user "u" has two connections on node c
		refuse("a", "v", "u", "connection refused for user 'u': user connection limit (2) is reached")
		limit(c, func(n *node) { n.user["u"] = 0 })
		refuse("a", "v", "u", "connection refused for user 'u': user connection limit (0) is reached")
		limit(c, func(n *node) { n.vhost["v"] = 0 })
		refuse("a", "v", "x", "access to vhost 'v' refused for user 'x': connection limit (0) is reached")
	})
}

func TestQueriesReachAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b", "c")
		ctx := context.Background()
		a := c["a"]
		if got := fmt.Sprintf("%s", a.AskAll(ctx, []byte("hello"))); got != "[hello to a hello to b hello to c]" {
			t.Error(got)
		}
		if n := a.ChannelsElsewhere(ctx, "u"); n != 6 {
			t.Errorf("%d channels, want 6", n)
		}
		for name, want := range map[string]bool{"client of a": true, "client of c": true, "nobody": false} {
			if got := a.CloseConnection(ctx, name, "why"); got != want {
				t.Errorf("close %q: %v", name, got)
			}
		}
		if !slices.Equal(c["c"].closed, []string{"client of c: why"}) || len(c["b"].closed) > 0 {
			t.Errorf("c closed %q, b %q", c["c"].closed, c["b"].closed)
		}
	})
}

func TestUnresponsiveNodeIsOmittedFromResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b")
		c["gone"] = &node{} // does not listen
		if got := fmt.Sprintf("%s", c["a"].AskAll(t.Context(), []byte("hello"))); got != "[hello to a hello to b]" {
			t.Error(got)
		}
	})
}

func TestARequestWaitsForAnUnresponsiveNodeOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b", "c")
		ctx, start := unresponsive.Track(t.Context()), time.Now()
		c["c"].slow = true
		for range 3 {
			if responses := c["a"].AskAll(ctx, []byte("?")); len(responses) != 2 {
				t.Errorf("got %d responses, want 2", len(responses))
			}
		}
		if waited := time.Since(start); waited != queryTimeout {
			t.Errorf("three queries waited %v, want %v", waited, queryTimeout)
		}
		time.Sleep(time.Second) // for Answer to return
	})
}

func TestMaintenanceOfAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b", "c")
		ctx := t.Context()
		for _, drained := range []bool{true, false} {
			if err := c["a"].MaintainNode(ctx, "b", drained); err != nil || c["b"].drained != drained || c["a"].drained || c["c"].drained {
				t.Errorf("drained %v: a %v, b %v, c %v; %v", drained, c["a"].drained, c["b"].drained, c["c"].drained, err)
			}
		}
		if err := c["a"].MaintainNode(ctx, "b", false); err == nil || !strings.Contains(err.Error(), "nothing to do") {
			t.Errorf("the node's error was not returned: %v", err)
		}
		if err := c["a"].MaintainNode(ctx, "gone", true); err == nil {
			t.Error("an unknown node was drained")
		}
	})
}
