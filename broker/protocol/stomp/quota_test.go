package stomp

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/quota"
	"github.com/warrenmq/warren/broker/topology"
)

func TestAFullStorageQuotaBlocksSendButNotDeliveries(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		quotas, vhost := quota.NewLimiter(), quota.Tenant{Name: "/"}
		r.coreCfg.Quotas = quotas
		quotas.Set(vhost, map[string]int64{topology.MaxStoredBytes: 10})
		quotas.Tick(map[uint64]map[quota.Tenant]uint64{quota.LocalGroup: {vhost: 10}}, nil)
		a := r.connect("heart-beat:1000,0")
		a.send("SUBSCRIBE|id:1|destination:in", "SEND|destination:out|receipt:1")
		time.Sleep(time.Minute)
		r.Put("/", "in", "delivered")
		a.expect("MESSAGE||delivered")
		if c := r.broker.Connections("")[0]; c.State != "blocked" || c.Blocked != "quota max-stored-bytes (10) of vhost '/' is reached" || r.ready("out") != 0 {
			t.Errorf("the connection is %s (%s), and %d messages are stored", c.State, c.Blocked, r.ready("out"))
		}
		quotas.Tick(nil, nil)
		a.expect("RECEIPT|receipt-id:1")
	})
}

func TestARateQuotaDelaysSend(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.Quotas = quota.NewLimiter()
		r.coreCfg.Quotas.Set(quota.Tenant{User: true, Name: "guest"}, map[string]int64{topology.MaxPublishRate: 1})
		a := r.connect()
		a.send("SEND|destination:out|receipt:1", "SEND|destination:out|receipt:2")
		a.expect("RECEIPT|receipt-id:1")
		began := time.Now()
		a.expect("RECEIPT|receipt-id:2")
		if waited := time.Since(began); waited < 900*time.Millisecond || waited > 1100*time.Millisecond {
			t.Errorf("the second message waited for %v at 1 message per second", waited)
		}
	})
}
