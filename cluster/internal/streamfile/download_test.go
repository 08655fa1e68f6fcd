package streamfile

import (
	"testing"

	"github.com/warrenmq/warren/cluster/log/memfs"
)

func TestWritingAFileDeletesItsDownload(t *testing.T) {
	for _, open := range []bool{false, true} {
		disk, chunks := memfs.New(1), sample(t, 10)
		s := openStore(t, disk, Config{})
		id := writeFile(t, s, chunks)
		check(t, s.Remove(id))
		d, err := s.Download(id)
		check(t, err)
		check(t, d.Append([]byte(magic)))
		if !open {
			check(t, d.Close())
		}
		writeFile(t, s, chunks)
		check(t, d.Close())
		names, err := disk.ReadDir("streams")
		check(t, err)
		if len(names) != 1 || len(s.List(testGroup)) != 1 || !s.Has(id) {
			t.Errorf("download open = %v: the directory has %v, and the store lists %v", open, names, s.List(testGroup))
		}
	}
}
