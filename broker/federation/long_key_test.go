package federation

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/topology"
)

func TestALongBindingKeyIsWidenedForTheUpstream(t *testing.T) {
	c := bindingCopier{maxHops: 1}
	if got := c.copyOf(&topology.Binding{RoutingKey: "a.*." + strings.Repeat("k", 300)}).key; got != "a.*.#" {
		t.Errorf("the upstream's binding key is %q", got)
	}
}
