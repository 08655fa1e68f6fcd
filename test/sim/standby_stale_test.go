//go:build system

package sim

import (
	"testing"
	"time"
)

func TestANodeThatMissesASwitchoverAdmitsNoClient(t *testing.T) {
	withStandby(t, func(p pairTest, _ *Script) {
		const cutOff = 1
		p.check(p.east.site.Login(p.Context(), cutOff))
		defer p.east.Isolate(cutOff)()
		time.Sleep(2 * time.Second)
		p.check(p.west.site.Switchover(p.Context()))
		if p.east.site.Login(p.Context(), cutOff) == nil {
			p.Error("the node admits a client after the switchover")
		}
	})
}
