package inprocess_test

import (
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/inprocess"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/protocol/amqp091"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cluster/peer/memconn"
	"github.com/warrenmq/warren/internal/budget"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// serve runs a broker in which guest may use only the queue "allowed". It also listens on a virtual network.
func serve(t *testing.T) (*core.Broker, amqpclient.Config) {
	fake := coretest.New(t)
	fake.Allow("^allowed$", ".*", ".*")
	cfg := fake.Config()
	cfg.Authenticator = inprocess.Authenticator{Checker: fake.Checker}
	broker := coretest.Run(t, cfg)
	frontEnd, server := must(amqp091.New(broker, amqp091.Config{})), must(listener.NewServer(listener.Config{Logger: cfg.Logger}))
	local, network := inprocess.NewListener("node1"), memconn.New()
	endpoints := []listener.Endpoint{{Listener: local}, {Listener: must(network.Listen("host:5672"))}}
	t.Cleanup(coretest.Go(t, func(ctx context.Context) error { return server.Serve(ctx, frontEnd.Serve, endpoints...) }))
	return broker, amqpclient.Config{Local: local, Name: "Shovel orders", Dialer: amqpclient.DialFunc(
		func(ctx context.Context, _, address string) (net.Conn, error) {
			return network.Dialer("client")(ctx, address)
		})}
}

// publish declares a queue and publishes to it.
func publish(ctx context.Context, uri string, cfg amqpclient.Config, queue, userID string) error {
	conn, err := amqpclient.Dial(ctx, must(amqpclient.ParseURI(uri)), cfg)
	if err != nil {
		return err
	}
	defer conn.Abort()
	ch := must(conn.Channel(ctx))
	if err := ch.Do(ctx, &wire.QueueDeclare{Queue: queue, Durable: true}); err != nil {
		return err
	}
	confirms := must(ch.EnableConfirms(ctx))
	must(ch.Publish(ctx, amqpclient.Message{RoutingKey: queue, Properties: must(wire.Properties{UserID: userID}.Append(nil))}, true))
	conn.StartFlush()
	if _, err := confirms.Receive(ctx, nil); err != nil {
		return err
	}
	return conn.Close()
}

func TestInProcessClientIdentityAndUserIDValidation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, cfg := serve(t)
		for _, c := range []struct {
			uri, queue, userID string
			trusted            bool
			want               string
		}{
			{uri: "amqp://", queue: "any"},
			{uri: "amqp://", queue: "any", userID: "ann", trusted: true},
			{uri: "amqp://", queue: "any", userID: "ann", want: "authenticated user was 'rmq-internal'"},
			{uri: "amqp:///missing", want: "vhost missing not found"},
			{uri: "amqp://guest:guest@", queue: "allowed", userID: "guest"},
			{uri: "amqp://guest:guest@", queue: "allowed", userID: "ann", trusted: true, want: "authenticated user was 'guest'"},
			{uri: "amqp://guest:guest@", queue: "any", want: "refused for user 'guest'"},
			{uri: "amqp://guest:wrong@", want: "Login was refused"},
			{uri: "amqp://guest:@", want: "Login was refused"},
			{uri: "amqp://guest@", queue: "allowed"},
			{uri: "amqp://guest@", queue: "any", want: "refused for user 'guest'"},
			{uri: "amqp://unknown@", want: "refused for user 'unknown'"},
			{uri: "amqp://rmq-internal:guest@host", trusted: true, want: "Login was refused"},
		} {
			cfg.TrustUserID = c.trusted
			err := publish(t.Context(), c.uri, cfg, c.queue, c.userID)
			if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
				t.Errorf("%+v: got %v", c, err)
			}
		}
	})
}

func TestTheInternalIdentityIsLimitedToItsVHost(t *testing.T) {
	id := auth.New(auth.Config{VHost: func(string) bool { return true }}).VHostIdentity(inprocess.InternalUser, "a", false)
	for vhost, allowed := range map[string]bool{"a": true, "b": false} {
		r := auth.Resource{VHost: vhost, Name: "x", Exchange: true}
		for _, err := range []error{id.VHostAccess(vhost), id.CheckAccess(auth.Write, r), id.CheckTopicAccess(auth.Write, r, "k")} {
			if (err == nil) != allowed {
				t.Errorf("vhost %s: got %v", vhost, err)
			}
		}
	}
}

func TestOperatorsCanListAndCloseTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker, cfg := serve(t)
		conn := must(amqpclient.Dial(t.Context(), must(amqpclient.ParseURI("amqp://")), cfg))
		defer conn.Abort()
		synctest.Wait()
		const name = "Shovel orders [in-process 1] -> node1"
		if list := broker.Connections(""); len(list) != 1 || list[0].Name != name || list[0].ClientName() != cfg.Name {
			t.Fatalf("got %+v", list)
		}
		broker.Close(name, "test")
		<-conn.Done()
		if !amqpclient.HasCode(conn.Err(), wire.ConnectionForced) {
			t.Errorf("got %v", conn.Err())
		}
	})
}

func TestALinkKeepsItsSourceWhileItWaitsForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker, cfg := serve(t)
		cfg.Memory = budget.New(1 << 20)
		cfg.Memory.Account(budget.Publishing, cfg.MemoryVHost).Charge(1 << 20)
		ctx := t.Context()
		conn := must(amqpclient.Dial(ctx, must(amqpclient.ParseURI("amqp://")), cfg))
		defer conn.Abort()
		ch := must(conn.Channel(ctx))
		if err := ch.Do(ctx, &wire.QueueDeclare{Queue: "q", Durable: true}); err != nil {
			t.Fatal(err)
		}
		must(ch.Consume(ctx, wire.BasicConsume{Queue: "q", ConsumerTag: "c"}))
		must(ch.Publish(ctx, amqpclient.Message{RoutingKey: "q", Properties: []byte{0, 0}, Body: make([]byte, 1<<20)}, false))
		conn.StartFlush()
		for i, want := range []int{1, 0} { // a link that stays blocked is closed after 5 minutes
			time.Sleep(3 * time.Minute)
			if got := len(broker.Connections("")); got != want {
				t.Fatalf("%d connections after %d minutes, want %d", got, 3*(i+1), want)
			}
		}
	})
}
