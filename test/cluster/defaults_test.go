//go:build system

package cluster

import (
	"testing"

	"github.com/warrenmq/warren/test/shipped"
)

func TestNodesHaveTheServersDefaults(t *testing.T) {
	named := shipped.Deviations{"Metrics": "a free port replaces the fixed one"}
	n := NewForTest(t, Options{Binary: "unused"}).Nodes[0]
	shipped.Check(t, shipped.Load(t, n.argv[2:], n.env), named)

	named["QueuesPerGroup"], named["BalanceQueues"] = "Spread turns packing off", "Spread turns balancing off"
	n = NewForTest(t, Options{Binary: "unused", Spread: true}).Nodes[0]
	shipped.Check(t, shipped.Load(t, n.argv[2:], n.env), named)
}
