package streamfile

import (
	"testing"

	"github.com/warrenmq/warren/cluster/log/memfs"
)

func TestUsageIncludesTheCaches(t *testing.T) {
	s := openStore(t, memfs.New(1), Config{})
	id := writeFile(t, s, sample(t, 100))
	before := s.Usage().CacheBytes
	e, err := s.Entry(id, id.First)
	check(t, err)
	if grown := s.Usage().CacheBytes - before; grown < int64(e.BlockSize+cacheOverhead) {
		t.Errorf("the caches grew by %d bytes for a block of %d", grown, e.BlockSize)
	}
}
