package management

import (
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
)

func TestOnlyAnAdministratorResumesALinkThatTheUpgradePaused(t *testing.T) {
	for _, link := range []struct{ component, path, value string }{
		{topology.ShovelComponent, "/api/shovels/vhost/own/l", shovelValue(`"src-uri":"amqp:///own"`)},
		{topology.UpstreamComponent, "/api/federation-upstreams/own/l", `{"uri":"amqp://h"}`},
	} {
		w := newWorld(t)
		w.steps([]step{{"PUT /api/vhosts/own {}", 201, ""}})
		w.addUser("p", "policymaker", "own")
		w.addUser("a", "administrator", "own")
		w.View(func(definitions *topology.Topology) {
			definitions.SetLevel(level.Second)
			if _, err := definitions.Apply(topology.SetParameter{Parameter: topology.Parameter{VHost: "own", Component: link.component, Name: "l", Value: "old"}}); err != nil {
				t.Fatal(err)
			}
			definitions.SetLevel(level.Third)
		})
		for _, s := range []struct {
			user, path string
			code       int
			pause      topology.Pause
		}{
			{"p", link.path + "/resume", 401, topology.PausedByUpgrade},
			{"p", link.path + "/pause", 401, topology.PausedByUpgrade}, // it would replace the reason
			{"p", "/api/parameters/" + link.component + `/own/l {"value":` + link.value + "}", 204, topology.PausedByUpgrade},
			{"a", link.path + "/resume", 204, topology.NotPaused},
			{"p", link.path + "/pause", 204, topology.PausedByOperator},
			{"p", link.path + "/resume", 204, topology.NotPaused},
		} {
			got := w.as(s.user, "PUT "+s.path)
			var state topology.Link
			w.View(func(t *topology.Topology) { state, _ = t.Link("own", link.component, "l") })
			if got.Code != s.code || state.Pause != s.pause {
				t.Errorf("PUT %s as %s: %d %s with pause %d, want %d with pause %d", s.path, s.user, got.Code, got.Body, state.Pause, s.code, s.pause)
			}
		}
	}
}
