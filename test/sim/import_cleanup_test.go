//go:build system

package sim

import (
	"testing"
	"time"
)

// The third node stays down, so the cluster removes the objects of its previous run only after a while.
func TestImportAfterAClusterRestartKeepsItsNonDurableObjects(t *testing.T) {
	const file = `{"exchanges":[{"name":"x","type":"fanout","durable":false}],"queues":[{"name":"q","durable":false}],
		"bindings":[{"source":"x","destination":"q","destination_type":"queue","routing_key":""}]}`
	directed(t, func(t *testing.T, c *Cluster) {
		importThrough := func(m *Machine) {
			if r := m.request("POST", "/api/definitions/%2F", file); r.Code >= 300 {
				t.Fatalf("import through %s: %d %s", m.Name, r.Code, r.Body)
			}
		}
		importThrough(c.Machines[2])
		for _, m := range c.Machines {
			m.Kill()
		}
		c.Machines[0].Start()
		c.Machines[1].Start()
		if !c.Await(time.Minute, "n1 serves", func() bool { return c.Machines[0].Node() != nil }) {
			return
		}
		importThrough(c.Machines[0])
		time.Sleep(time.Minute)
		if r := c.Machines[0].request("GET", "/api/bindings/%2F/e/x/q/q/~", ""); r.Code != 200 {
			t.Errorf("the imported binding: %d %s", r.Code, r.Body)
		}
	})
}
