package queue

import (
	"bytes"
	"encoding/hex"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite the files in testdata")

// Logs and snapshots on disk must stay readable. If this test fails, add a new encoding version instead of rewriting the golden files with
// -update.
func TestEncodingsOfVersion1DoNotChange(t *testing.T) {
	batches := seedBatches()
	for _, c := range []struct {
		name string
		now  []byte
	}{
		{"publish-v1", batches[0]},
		{"control-v1", batches[3]},
		{"snapshot-v1", seedState(t).AppendSnapshot(nil)},
		{"publish-v1-level2", extendedBatch()},
		{"snapshot-v1-level2", extendedState(t).AppendSnapshot(nil)},
	} {
		path := filepath.Join("testdata", c.name+".hex")
		if *update {
			if err := os.WriteFile(path, []byte(hex.EncodeToString(c.now)+"\n"), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		want, err := hex.DecodeString(strings.TrimSpace(string(text)))
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(c.now, want) {
			t.Errorf("%s: now\n%x\nbut disks hold\n%x", c.name, c.now, want)
		}
	}
}
