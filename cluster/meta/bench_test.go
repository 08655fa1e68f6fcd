package meta

import (
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"
)

// BenchmarkDeclare sends declarations to a follower and waits until all three nodes see each result. It uses a real BoltDB with fsync, and
// an in-memory network.
func BenchmarkDeclare(b *testing.B) {
	for _, clients := range []int{1, 16, 128} {
		b.Run(fmt.Sprintf("clients=%d", clients), func(b *testing.B) {
			c := newSimCluster(b)
			defer c.stopAll()
			c.startThreeVoters(onDisk(b))
			m := c.follower().running()
			var next atomic.Uint64
			b.SetParallelism(max(1, clients/runtime.GOMAXPROCS(0))) // RunParallel multiplies this value by GOMAXPROCS
			b.ResetTimer()
			b.RunParallel(func(p *testing.PB) {
				for p.Next() {
					if _, err := m.Apply(b.Context(), declare(fmt.Sprint("q", next.Add(1)))); err != nil {
						b.Error(err)
					}
				}
			})
		})
	}
}

// onDisk gives a node real stores in a temporary directory.
func onDisk(b *testing.B) func(*Config) {
	return func(cfg *Config) {
		st, closer, err := OpenStores(b.TempDir())
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { closer.Close() })
		cfg.Stores = st
	}
}
