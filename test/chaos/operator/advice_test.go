package operator

import "testing"

// switchedMachine is a machine that is only on or off.
type switchedMachine struct {
	Machine
	name string
	on   bool
}

func (m *switchedMachine) Name() string  { return m.name }
func (m *switchedMachine) Running() bool { return m.on }

func TestOnlyAnOutageExplainsDiscardedEntries(t *testing.T) {
	discarded := finding{Kind: "disk_reverted", Cause: "entries_discarded", Node: "a"}
	diverged := finding{Kind: "disk_reverted", Cause: "replica_diverged", Node: "a"}
	for name, c := range map[string]struct {
		running   int
		newDisk   bool
		findings  []finding
		explained bool
	}{
		"a majority was down":          {1, false, []finding{discarded}, true},
		"a minority was down":          {2, false, []finding{discarded}, false},
		"the node has a new disk":      {1, true, []finding{discarded}, false},
		"the node is unknown":          {1, false, []finding{{Kind: "disk_reverted", Cause: "entries_discarded", Node: "z"}}, false},
		"applied entries are lost":     {1, false, []finding{diverged}, false},
		"applied entries are lost too": {1, false, []finding{discarded, diverged}, false},
	} {
		t.Run(name, func(t *testing.T) {
			var three cluster
			for i, name := range []string{"a", "b", "c"} {
				three.nodes = append(three.nodes, &node{Machine: &switchedMachine{name: name, on: i < c.running}, member: true})
			}
			three.observeOutage()
			if c.newDisk {
				three.forgetReplicas(three.named("a"))
			}
			if got := three.discardedAfterOutage(c.findings[0], c.findings) != nil; got != c.explained {
				t.Errorf("explained = %t, want %t", got, c.explained)
			}
		})
	}
}
