package meta

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/standby/pair"
)

func TestAPromotionDisconnectsSessionsAndPausesLinksIfForced(t *testing.T) {
	for _, forced := range []bool{false, true} {
		s, at := newState(), time.UnixMilli(1e12)
		s.level = level.Fifth
		s.topology.SetLevel(level.Fifth)
		components := []string{topology.ShovelComponent, topology.UpstreamComponent}
		for _, component := range components {
			p := topology.Parameter{VHost: "/", Component: component, Name: "link", Value: "{}"}
			if _, err := s.topology.Apply(topology.SetParameter{Parameter: p}); err != nil {
				t.Fatal(err)
			}
		}
		key := mqttstate.Key{VHost: "/", ClientID: "c"}
		mirror := mqttstate.MirrorSessions{Put: []*mqttstate.Session{{Key: key, Generation: 1, NextNumber: 1, Expiry: 60}}}
		s.mqtt.Apply(&mqttstate.Batch{Level: s.level, Commands: []mqttstate.Command{mirror}}, func(string) bool { return true })
		s.storePair(&pair.State{Role: pair.Standby, Generation: 1, Epoch: 1, Closed: true, Frozen: true})

		var eff effects
		promotion := pair.Promotion{At: at, Forced: forced}
		next, err := json.Marshal(pair.State{Role: pair.Primary, Generation: 2, Epoch: 2, Closed: true, Promotion: promotion})
		if err == nil {
			err = s.setPair(next, &eff)
		}
		if err != nil {
			t.Fatal(err)
		}
		if session, _ := s.mqtt.Session(key); !session.ExpiresAt().Equal(at.Add(time.Minute)) {
			t.Errorf("forced %t: the session expires at %v", forced, session.ExpiresAt())
		}
		for _, component := range components {
			if link, _ := s.topology.Link("/", component, "link"); (link.Pause != topology.NotPaused) != forced || (len(eff.changes) > 0) != forced {
				t.Errorf("forced %t: the %s is %+v, after the changes %v", forced, component, link, eff.changes)
			}
		}
	}
}
