package meta

import (
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/lineage"
)

// promoted runs in the entry in which a frozen standby or fenced cluster becomes the primary of a new generation. s.pair is already the
// new state.
func (s *state) promoted(forced bool, at time.Time, eff *effects) {
	eff.reassigned = true
	if s.level >= level.Seventh { // the other cluster's serial number has skipped to the clock
		s.mqtt.SkipSerial(func(n uint64) uint64 { return max(n, lineage.Floor(at.UnixNano())) })
	}
	eff.evictions = append(eff.evictions, s.mqtt.Promote(mqttstate.Promotion{
		At: at, Forced: forced, Copied: !forced || s.pair.Promotion.FromStandby,
		RecoveryEpoch: func(group uint64) uint64 { return s.groups[group].Life },
	})...)
	if forced {
		s.pauseLinks(eff)
	}
}

// pauseLinks pauses the running shovels and federation upstreams, because the old primary may still be running them.
func (s *state) pauseLinks(eff *effects) {
	for _, p := range s.topology.Parameters() {
		if link, ok := s.topology.Link(p.VHost, p.Component, p.Name); !ok || link.Pause != topology.NotPaused {
			continue
		}
		paused, err := s.topology.Apply(topology.PauseLink{VHost: p.VHost, Component: p.Component, Name: p.Name, Paused: true})
		if err != nil {
			panic("meta: cannot pause an existing link: " + err.Error())
		}
		eff.changes = append(eff.changes, paused.Changes...)
	}
}
