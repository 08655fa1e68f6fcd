package direct

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/quota"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/dryrun"
)

func TestDryRunStoresNothingAndUsesNoQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		cfg := r.Config()
		cfg.Quotas = quota.NewLimiter()
		cfg.Quotas.Set(quota.Tenant{Name: "guest", User: true}, map[string]int64{topology.MaxPublishByteRate: 100})
		r.dialer = New(coretest.Run(t, cfg))
		stored := 0
		r.OnPublish = func(context.Context, *queue.Message) error {
			stored++
			return nil
		}
		request := dryrun.Begin(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, dryrun.Path("/api/"), nil))
		dry, err := r.dialer.Open(request.Context(), r.guest, "test", "/")
		if err != nil {
			t.Fatal(err)
		}
		defer dry.Close()
		m := Message{RoutingKey: "q", Properties: []byte{0, 0}, Body: make([]byte, 100_000)}
		if routed, err := dry.Publish(&m); !routed || err != nil || stored != 0 {
			t.Fatalf("the dry run: routed %v, %v, %d stored", routed, err, stored)
		}
		m.Body = []byte("a")
		if routed, err := r.open(t, r.guest).Publish(&m); !routed || err != nil || stored != 1 {
			t.Errorf("the publish after it: routed %v, %v, %d stored", routed, err, stored)
		}
	})
}
