package node

import (
	"reflect"
	"testing"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
)

func TestVHostDefaultsApplyToTheFirstVHost(t *testing.T) {
	prod, err := pattern.Compile("^prod-")
	if err != nil {
		t.Fatal(err)
	}
	p := policy.Policy{Name: "p", Pattern: ".*", Definition: map[string]any{"max-length": int64(1)}}
	few, many := map[string]int64{topology.MaxQueues: 1}, map[string]int64{topology.MaxQueues: 9}
	n := &Node{cfg: Config{
		First: First{User: "a", VHost: "prod-1", QueueType: "quorum"}.withDefaults(),
		NewVHosts: NewVHosts{
			Limits:   []VHostLimits{{VHosts: prod, Limits: few}, {Limits: many}},
			Policies: []VHostPolicy{{VHosts: prod, Policy: p}},
			Users:    []VHostUser{{VHosts: prod, Permission: auth.Permission{User: "m", Read: ".*"}, Tags: []string{"monitoring"}}, {Permission: auth.Permission{User: "a"}}},
		},
	}}
	var c meta.Config
	n.first(&c)
	want := []topology.Command{
		topology.DeleteVHost{Name: "/"},
		topology.DeclareVHost{VHost: topology.VHost{Name: "prod-1", Description: "Default virtual host", DefaultQueueType: "quorum"}},
		topology.SetVHostLimits{VHost: "prod-1", Limits: few},
		topology.SetPolicy{VHost: "prod-1", Operator: true, Policy: p},
	}
	if !reflect.DeepEqual(c.Definitions, want) {
		t.Errorf("%+v\nwant %+v", c.Definitions, want)
	}
	if len(c.Users) != 2 || !c.Users[0].CheckPassword("guest") || c.Users[1].Name != "m" || c.Users[1].CheckPassword("") {
		t.Errorf("%+v", c.Users)
	}
	if want := []auth.Permission{{User: "a", VHost: "prod-1", Configure: ".*", Write: ".*", Read: ".*"}, {User: "m", VHost: "prod-1", Read: ".*"}}; !reflect.DeepEqual(c.Permissions, want) {
		t.Errorf("%+v", c.Permissions)
	}
	if got := n.cfg.NewVHosts.commands("test"); !reflect.DeepEqual(got, []topology.Command{topology.SetVHostLimits{VHost: "test", Limits: many}}) {
		t.Errorf("%+v", got)
	}
}
