package reset

import (
	"bytes"
	"testing"

	"github.com/warrenmq/warren/broker/topology"
)

func TestOnlyParametersThatAreNotCopiedLeaveAStandbyEmpty(t *testing.T) {
	parameters := []topology.Parameter{{Name: "mqtt_port_to_vhost_mapping"}, {VHost: "/", Component: "other", Name: "cluster_name"}}
	for _, name := range identityParameters {
		parameters = append(parameters, topology.Parameter{Name: name})
	}
	for _, p := range parameters {
		p.Value = "the value"
		definitions := topology.New()
		if _, err := definitions.Apply(topology.SetParameter{Parameter: p}); err != nil {
			t.Fatal(err)
		}
		_, exported, _ := definitions.PrepareExport()()
		copied := bytes.Contains(exported, []byte("the value"))
		if lost := (kept{globalParameters: identityParameters}).losesParameter(p); lost != copied {
			t.Errorf("%+v counts as data: %t, but is copied: %t", p, lost, copied)
		}
		if !(kept{}).losesParameter(p) {
			t.Errorf("%+v does not count as data that a reset deletes", p)
		}
	}
}
