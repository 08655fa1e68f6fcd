package core_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/quota"
	"github.com/warrenmq/warren/broker/topology"
)

// blockedConn records the notifications sent to its client.
type blockedConn struct {
	coretest.Conn
	told    []string
	flushes int
}

func (c *blockedConn) Blocked(reason string) { c.told = append(c.told, reason) }
func (c *blockedConn) Flush()                { c.flushes++ }

func TestFullStorageQuotaBlocksPublishersUntilItIsRaised(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, conn, guest := coretest.New(t).Config(), new(blockedConn), quota.Tenant{User: true, Name: "guest"}
		cfg.Quotas = quota.NewLimiter()
		broker := coretest.Run(t, cfg)
		client, ctx := coretest.Connect(t, broker, conn)
		session, err := client.NewSession(ctx, core.SessionOptions{})
		if err == nil {
			_, err = session.DeclareQueue(ctx, core.QueueSpec{Name: "q", Durable: true})
		}
		if err != nil {
			t.Fatal(err)
		}
		cfg.Quotas.Set(guest, map[string]int64{topology.MaxStoredBytes: 10})
		for range 2 {
			cfg.Quotas.Tick(map[uint64]map[quota.Tenant]uint64{quota.LocalGroup: {guest: 10}}, nil)
		}
		m := queue.Message{RoutingKey: "q", Body: []byte("body")}
		for _, p := range []core.Publication{{Message: m, FailOnAlarm: true}, {Message: m, FailOnQuota: true}} {
			if err := session.Route(ctx, &p); !errors.Is(err, core.ErrQuota) {
				t.Errorf("a publish that cannot wait: %v", err)
			}
		}
		if err := session.Check(ctx, &core.Publication{Message: m, FailOnQuota: true}); err != nil {
			t.Errorf("a check was held against the quota: %v", err)
		}

		p, routed := core.Publication{Message: m}, make(chan error)
		conn.flushes = 0
		go func() { routed <- session.Route(ctx, &p) }()
		time.Sleep(time.Minute)
		synctest.Wait()
		const reason = "quota max-stored-bytes (10) of user 'guest' is reached"
		if i := broker.Connections("")[0]; i.State != "blocked" || i.Blocked != reason || conn.flushes == 0 {
			t.Errorf("the connection is %s (%s) after %d flushes", i.State, i.Blocked, conn.flushes)
		}
		cfg.Quotas.Set(guest, map[string]int64{topology.MaxStoredBytes: 11})
		if err := <-routed; err != nil || !slices.Equal(conn.told, []string{reason, ""}) {
			t.Errorf("the client was told %q: %v", conn.told, err)
		}
		if got := p.Message.Extensions.Owner(); got != queue.OwnerOf("guest") {
			t.Errorf("the message has the owner %d", got)
		}
	})
}
