//go:build system

package testbed

import (
	"slices"
	"testing"

	"github.com/warrenmq/warren/test/chaos/variant"
	"github.com/warrenmq/warren/test/shipped"
)

func TestNodesHaveTheServersDefaults(t *testing.T) {
	for _, v := range []variant.Variant{variant.Defaults, variant.SmallGroups, variant.Spread} {
		n := &Node{ID: 1, Disk: &Disk{dir: t.TempDir()}, Secret: "secret of the chaos testbed", seeds: []string{"10.0.0.1:" + GossipPort}, env: v.Env()}
		cmd := n.command()
		cfg := shipped.Load(t, cmd.Args[slices.Index(cmd.Args, "server")+1:], cmd.Env)
		named := shipped.Deviations{
			"Secret":        "nodes on different hosts need one",
			"LoopbackUsers": "the clients log in as guest from another network namespace",
		}
		if v != variant.Defaults {
			named["QueuesPerGroup"] = "the seed selects it"
		}
		if v == variant.Spread {
			named["BalanceQueues"] = "the seed selects it"
		}
		shipped.Check(t, cfg, named)
	}
}
