package meta

import (
	"errors"
	"testing"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
)

func TestUserQuotasNeedLevel3(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		nodes := c.addAll(knows(level.Second), "a", "b", "c")
		c.awaitLevel(t, level.Second)
		m := nodes[0].running()
		must(t, errors.Join(m.PutUser(t.Context(), auth.User{Name: "eve"}), m.SetUserLimits(t.Context(), "eve", map[string]int64{MaxChannels: 5})))
		for _, name := range topology.Quotas() {
			if err := m.SetUserLimits(t.Context(), "eve", map[string]int64{name: 1}); !errors.Is(err, topology.ErrPreconditionFailed) || m.UserLimits("eve")[MaxChannels] != 5 {
				t.Errorf("%s at level 2: limits %v, error %v", name, m.UserLimits("eve"), err)
			}
		}
		for _, n := range nodes {
			n.become(level.Third)
		}
		c.awaitLevel(t, level.Third)
		m = nodes[0].running()
		for _, name := range topology.Quotas() {
			if err := m.SetUserLimits(t.Context(), "eve", map[string]int64{name: 1}); err != nil || m.UserLimits("eve")[name] != 1 {
				t.Errorf("%s at level 3: limits %v, error %v", name, m.UserLimits("eve"), err)
			}
		}
	})
}
