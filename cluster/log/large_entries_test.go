package log_test

import (
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log/memfs"
)

func TestReadersShareAnEntryThatDoesNotFitInTheCache(t *testing.T) {
	const size = 2 << 20
	synctest.Test(t, func(t *testing.T) {
		cfg := small
		cfg.CacheBytes = 1
		disk := memfs.New(1)
		l := start(t, disk, dir, cfg)
		must(t, l.Group(1).StoreLog(&raft.Log{Index: 1, Term: 3}))
		must(t, l.Group(1).StoreLog(&raft.Log{Index: 2, Term: 3, Data: make([]byte, size)}))
		l.mustEnd(t)
		l = start(t, disk, dir, cfg)
		defer l.mustEnd(t)
		g := l.Group(1)
		read := func() []byte {
			data, _, err := g.Payload(2)
			must(t, err)
			return data
		}
		read()
		runtime.GC()
		if term, bytes, ok := g.Measure(2); term != 3 || bytes != size || !ok {
			t.Errorf("Measure = %d, %d, %v for an entry that no reader holds", term, bytes, ok)
		}
		first, second := read(), read()
		if &first[0] != &second[0] || len(second) != size {
			t.Error("the second reader got its own copy")
		}
		must(t, g.DeleteRange(2, 2))
		must(t, g.StoreLog(&raft.Log{Index: 2, Term: 4, Data: []byte("new")}))
		if string(read()) != "new" {
			t.Error("the truncated entry has reappeared")
		}
		runtime.KeepAlive(first)
	})
}
