package node_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/cmd/node"
	streamclient "github.com/warrenmq/warren/internal/broker/stream/client"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/stream/frame"
	"github.com/warrenmq/warren/test/live"
	"github.com/warrenmq/warren/test/ports"
)

const fencedReason = "this cluster is fenced; connect to the primary east"

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func changePair(t *testing.T, n *node.Node, change func(*pair.State)) {
	t.Helper()
	_, err := standby.Update(t.Context(), n.PairStore(), func(s *pair.State) error { change(s); return nil })
	noError(t, err)
}

func fence(s *pair.State) {
	s.ID, s.Role, s.Generation, s.Peer.Name, s.Closed, s.Frozen = "p", pair.Fenced, 2, "east", true, true
	s.Epoch++
}

// untilClosed sends bytes, and returns all that the node sends before it closes the connection.
func untilClosed(t *testing.T, address, send string) string {
	t.Helper()
	c, err := net.Dial("tcp", address)
	noError(t, err)
	defer c.Close()
	noError(t, c.SetDeadline(time.Now().Add(live.Patience)))
	_, err = io.WriteString(c, send)
	noError(t, err)
	got, err := io.ReadAll(c)
	noError(t, err)
	return string(got)
}

func TestClosedClusterDisconnectsAndRefusesEveryProtocol(t *testing.T) {
	t.Parallel()
	a, err := ports.Addresses(3)
	noError(t, err)
	var running *node.Node
	cfg := node.Config{Metrics: "127.0.0.1:0", World: node.World{Ready: func(n *node.Node) { running = n }}}
	cfg.Protocols.STOMP.Listen, cfg.Protocols.MQTT.Listen, cfg.Protocols.Stream.Listen = a[0], a[1], a[2]
	n := live.Start(t, cfg, "n1")[0]
	if strings.Contains(scrape(t, n, "/metrics"), "warren_standby") {
		t.Error("an unpaired cluster has the standby's metrics")
	}
	conn, err := amqp.Dial("amqp://guest:guest@" + n.AMQP)
	noError(t, err)
	closed := conn.NotifyClose(make(chan *amqp.Error, 1))

	changePair(t, running, fence)
	if e := <-closed; e == nil || e.Code != amqp.ConnectionForced || !strings.Contains(e.Reason, fencedReason) {
		t.Errorf("the open connection ends with %v", e)
	}
	// The user is unknown, as on a standby during its first copy.
	uri, err := amqpclient.ParseURI("amqp://late:p@" + n.AMQP)
	noError(t, err)
	_, err = amqpclient.Dial(t.Context(), uri, amqpclient.Config{})
	if err == nil || !strings.Contains(err.Error(), "CONNECTION_FORCED - "+fencedReason) {
		t.Errorf("AMQP 0-9-1: %v", err)
	}
	wantAMQP10Refusal(t, n.AMQP)
	if got := untilClosed(t, a[0], greetings["stomp"].send); !strings.Contains(got, "CONNECTION_FORCED - "+fencedReason) {
		t.Errorf("STOMP: %q", got)
	}
	if got := untilClosed(t, a[1], greetings["mqtt"].send); got != "\x20\x02\x00\x03" { // server unavailable
		t.Errorf("MQTT 3.1.1: %q", got)
	}
	const connect5 = "\x10\x0d\x00\x04MQTT\x05\x02\x00\x00\x00\x00\x00"
	if got := untilClosed(t, a[1], connect5); !strings.Contains(got, fencedReason) || got[3] != 0x88 {
		t.Errorf("MQTT 5: %q", got)
	}
	uri, err = streamclient.ParseURI("rabbitmq-stream://late:p@" + a[2])
	noError(t, err)
	_, err = streamclient.Dial(t.Context(), streamclient.Config{URI: uri})
	if err == nil || !strings.Contains(err.Error(), frame.Unavailable.String()) {
		t.Errorf("stream protocol: %v", err)
	}
	metrics := scrape(t, n, "/metrics")
	for _, line := range []string{"warren_standby_lag_seconds +Inf", `warren_standby_role{role="fenced"} 1`, "warren_node_serving 0"} {
		if !strings.Contains(metrics, "\n"+line+"\n") {
			t.Errorf("the metrics lack %s", line)
		}
	}

	changePair(t, running, func(s *pair.State) { *s = pair.State{Version: s.Version, Epoch: s.Epoch + 1} })
	conn, err = amqp.Dial("amqp://guest:guest@" + n.AMQP)
	noError(t, err)
	noError(t, conn.Close())
}

func wantAMQP10Refusal(t *testing.T, address string) {
	t.Helper()
	nc, err := net.Dial("tcp", address)
	noError(t, err)
	defer nc.Close()
	c := amqp10test.New(t, nc)
	c.Login("late", "p")
	c.Open(&wire10.Open{ContainerID: "test"})
	if e := amqp10test.Expect[*wire10.Close](c).Error; e == nil || e.Condition != wire10.ConnectionForced || e.Description != fencedReason {
		t.Errorf("AMQP 1.0: %v", e)
	}
}

func TestMaxLagBlocksPublishersUntilTheStandbyCatchesUp(t *testing.T) {
	t.Parallel()
	var running *node.Node
	n := live.Start(t, node.Config{World: node.World{Ready: func(n *node.Node) { running = n }}}, "n1")[0]
	conn, err := amqp.Dial("amqp://guest:guest@" + n.AMQP)
	noError(t, err)
	defer conn.Close()
	blocked := conn.NotifyBlocked(make(chan amqp.Blocking, 2))
	ch, err := conn.Channel()
	noError(t, err)
	_, err = ch.QueueDeclare("q", true, false, false, false, nil)
	noError(t, err)
	long := time.Now().Add(-2 * time.Hour)
	changePair(t, running, func(s *pair.State) {
		s.ID, s.Role, s.Generation, s.MaxLag, s.Progress = "p", pair.Primary, 1, time.Hour, pair.Progress{Since: long, Point: long}
	})
	for deadline := time.Now().Add(live.Patience); len(blocked) == 0; time.Sleep(10 * time.Millisecond) {
		if noError(t, ch.PublishWithContext(t.Context(), "", "q", false, false, amqp.Publishing{})); time.Now().After(deadline) {
			t.Fatal("the publisher is not blocked")
		}
	}
	if b := <-blocked; b.Reason != standby.LagReason {
		t.Errorf("the publisher is blocked with %+v", b)
	}
	noError(t, running.PairStore().SetProgress(t.Context(), running.PairStore().Get(), pair.Progress{Since: long, Point: time.Now()}))
	if b := <-blocked; b.Active {
		t.Errorf("the publisher gets %+v instead of connection.unblocked", b)
	}
}

func TestNodeStartsInAClosedClusterWithoutImportingDefinitions(t *testing.T) {
	t.Parallel()
	a, err := ports.Addresses(3)
	noError(t, err)
	cfg := node.Config{Name: "n1", DataDir: t.TempDir(), Listen: a[0], Peer: a[1], Gossip: a[2], Expect: 1, StopTimeout: live.Patience}
	cfg.StallTimeout, cfg.World.Segments, cfg.World.NoControl = live.Patience, 1<<20, true
	run := func(use func(*node.Node)) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		ready, ended := make(chan *node.Node, 1), make(chan error, 1)
		cfg.World.Ready = func(n *node.Node) { ready <- n }
		go func() { ended <- node.Run(ctx, cfg) }()
		select {
		case n := <-ready:
			use(n)
			stop()
			noError(t, <-ended)
		case err := <-ended:
			t.Fatal("the node does not start: ", err)
		}
	}
	run(func(n *node.Node) { changePair(t, n, fence) })
	cfg.Definitions = func(context.Context) ([]node.Definitions, error) { return nil, errors.New("the import has begun") }
	run(func(n *node.Node) {
		if _, err := amqp.Dial("amqp://guest:guest@" + a[0]); err == nil {
			t.Error("the restarted node admits a client")
		}
		response := httptest.NewRecorder()
		n.API().ServeHTTP(response, httptest.NewRequest(http.MethodPut, "/api/vhosts/new", nil))
		if response.Code != http.StatusConflict || !strings.Contains(response.Body.String(), fencedReason) {
			t.Errorf("a change gets %d %s", response.Code, response.Body)
		}
	})
}
