package meta

import (
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/mqttstate"
)

func TestLogIsBoundedByBytes(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		const limit = 32 << 10
		nodes := mqttCluster(c, func(cfg *Config) { cfg.SnapshotBytes = limit })
		open := openWithWill(0, 0)
		open.Will.Payload = make([]byte, limit/8)
		for range 40 {
			session := nodes[0].mqtt(open).Session
			nodes[0].mqtt(mqttstate.Close{Key: device, Generation: session.Generation, DropWill: true})
			synctest.Wait()
		}
		for _, n := range nodes {
			size := 0
			var entry raft.Log
			for index, _ := n.disk.LastIndex(); n.disk.GetLog(index, &entry) == nil; index-- {
				size += len(entry.Data)
			}
			if size < limit/2 || size > 2*limit {
				t.Errorf("the log of %s has %d bytes, want between %d and %d", n.id(), size, limit/2, 2*limit)
			}
		}
	})
}

func (s *state) snapshot() ([]byte, error) {
	return s.prepareSnapshot(func() []byte { return s.topology.AppendSnapshot(nil) })()
}
