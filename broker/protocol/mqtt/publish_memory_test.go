package mqtt

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/budget/budgettest"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

func TestAPublishWaitsForMemoryBeyondTheKeepAlive(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		memory, passTurn := budgettest.Exhausted(t)
		r.coreCfg.Memory = memory
		r.bindQueue("a")
		connect := mc.Clean("c")
		connect.KeepAlive = 10
		c := r.connect(v5, connect).send(mc.Publish(1, "a", strings.Repeat("x", 100_000), 1))
		time.Sleep(2 * time.Minute)
		c.expectOnly()
		passTurn()
		c.expectOnly("PUBACK #1")
	})
}
