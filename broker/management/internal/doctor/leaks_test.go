package doctor

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/internal/health"
)

func TestLeaksAreNamedFromTheirThresholds(t *testing.T) {
	for want, f := range map[string]Facts{
		"": {
			Holders:   []*Holder{{Connections: 5000, IdleConnections: leakedConnections - 1, Channels: 50_000, HoardedChannels: leakedChannels - 1}},
			Declarers: []Declarer{{Queues: 100_000, Unused: LeakedQueues - 1}},
		},
		"channel_leak":    {Holders: []*Holder{{HoardedChannels: leakedChannels}}},
		"connection_leak": {Holders: []*Holder{{IdleConnections: leakedConnections}}},
		"queue_leak":      {Declarers: []Declarer{{Unused: LeakedQueues}}},
	} {
		if _, got, _ := diagnosePair(health.Pair{}, f); got != want {
			t.Errorf("found %q, want %q", got, want)
		}
	}
}

func TestAHolderIsShownByItsWorstConnection(t *testing.T) {
	all := make(Holders)
	for name, h := range map[string]Holder{"busy": {Channels: 900}, "leaky": {Channels: 600, LargestHoard: 600}, "idle": {IdleConnections: 1}} {
		h.User, h.Connections, h.Largest.Connection = "app", 1, name
		all.Add(&h)
	}
	all.Add(&Holder{User: "other", Connections: 1})
	if list := all.Largest(); len(list) != 2 || list[0].Channels != 1500 || list[0].Connections != 3 || list[0].Largest.Connection != "leaky" {
		t.Errorf("the largest holder is %+v", list[0])
	}
}

func TestAnAlarmPointsToTheObjectsThatFillTheBudget(t *testing.T) {
	f := Facts{
		Budgets: []Budget{{Node: "a", Limit: 300 << 20, Connections: 250 << 20}, {Node: "b", Limit: 300 << 20, Definitions: 100 << 20}},
		Holders: []*Holder{{User: "app", Host: "10.0.0.7", Connections: 40, Channels: 80_000}},
	}
	f.Cluster.Health.Problems = []health.Problem{{Kind: health.ResourceAlarm, Node: "a", Cause: "memory"}}
	found := Diagnose(&f).Findings
	if len(found) != 2 || strings.Contains(found[0].Remedy, "purge") || found[1].Kind != "memory_budget_full" || found[1].Node != "a" ||
		!strings.Contains(strings.Join(found[1].Evidence, " "), `User "app" at 10.0.0.7 has 40 connections and 80000 channels`) {
		t.Errorf("found %+v", found)
	}
}
