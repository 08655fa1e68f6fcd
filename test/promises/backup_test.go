//go:build system

package promises

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/test/cluster"
)

// The released build takes a backup. The released and current builds then each restore it into an empty cluster. Both clusters must have
// the same contents.
func TestBackupFromAReleasedVersionCanBeRestored(t *testing.T) {
	const saved fixture = "backup"
	someReleases(t, func(r release) bool { return r.backupFormat > 0 }, func(t *testing.T, released, current build) {
		start := func(b build) *cluster.Node {
			w := newCluster(t, b, featureCluster(t, 1, 2, released.level))
			check(t, w.Serve(within(t, testPatience)))
			return w.Nodes[0]
		}
		source, file := start(released), filepath.Join(t.TempDir(), "released.backup")
		saved.write(t, source)
		saved.features(t, source, released.level).write(released)
		released.ctl(t, source, "backup", file)
		check(t, source.Kill())
		requireBackupContents(t, file, released.backupFormat)

		restore := func(b build) map[string]any {
			n := start(b)
			b.ctl(t, n, "backup", "--verify", file)
			b.ctl(t, n, "restore", file)
			found := readDefinitions(t, n)
			saved.verifyLogin(t, n)
			saved.readMessages(t, n, found)
			saved.features(t, n, released.level).verifyRestored()
			check(t, n.Kill())
			return found
		}
		compareContents(t, restore(released), restore(current))
	})
}

// requireBackupContents checks that a backup has the given format, and that it uses every kind of state that format 2 added.
func requireBackupContents(t *testing.T, file string, format uint32) {
	data, err := os.ReadFile(file)
	check(t, err)
	found := make(names)
	version := readBackup(t, data, func(record backup.Record) {
		switch r := record.(type) {
		case *backup.Window:
			found["deduplication window"] = true
		case *backup.Stamps:
			found["stamps"] = true
		case *backup.Checkpoint:
			found["checkpoint"] = true
		case *backup.Tracking:
			found.addIf(len(r.Offsets) > 0, "stored offsets")
			found.addIf(len(r.Publishers) > 0, "publishing IDs")
		case *backup.Message:
			found.addIf(r.Ordinals() > 1, "sub-batch")
		case *backup.Session:
			if x := r.Exchanges; x != nil {
				found.addIf(len(x.Inbound) > 0, "inbound QoS 2")
				found.addIf(len(x.Released) > 0, "outbound QoS 2")
				found.addIf(len(x.Replay) > 0, "replay")
			}
		}
	})
	if version != format {
		t.Fatalf("the backup has format %d, want %d", version, format)
	}
	if format < backup.Version2 {
		return
	}
	found.require(t, "deduplication window", "stamps", "checkpoint", "stored offsets", "publishing IDs", "sub-batch", "inbound QoS 2", "outbound QoS 2", "replay")
}

// readBackup visits the records of a backup, and returns its format.
func readBackup(t *testing.T, data []byte, visit func(backup.Record)) (format uint32) {
	r, err := backup.NewReader(bytes.NewReader(data))
	check(t, err)
	for {
		record, err := r.Next()
		if err == io.EOF {
			return r.Version()
		}
		check(t, err)
		visit(record)
	}
}

// A released warrenctl compares every field of a queue that it does not know, so a new field must not be in the queue's entry.
func TestBackupsWorkInBothDirectionsDuringAnUpgrade(t *testing.T) {
	someReleases(t, func(r release) bool { return r.level >= level.Sixth }, func(t *testing.T, released, current build) {
		start := func(b build) *cluster.Node {
			w := newCluster(t, b, cluster.Options{Size: 1})
			check(t, w.Serve(within(t, testPatience)))
			return w.Nodes[0]
		}
		mixed := newCluster(t, released, cluster.Options{Size: 2})
		source := mixed.Nodes[0]
		source.Become(current.binary)
		check(t, mixed.Serve(within(t, testPatience)))
		call(t, source, "PUT", "/queues/%2F/usual", `{"durable":true}`)
		call(t, source, "PUT", "/queues/%2F/single", `{"durable":true,"arguments":{"x-queue-type":"quorum","x-quorum-initial-group-size":1}}`)
		connect(t, source).publish("", "usual", text("1"))
		export := encode(t, call(t, source, "GET", "/definitions/%2F", ""))
		if strings.Count(export, `"replicas"`) != 1 {
			t.Errorf("the export lacks the replica count: %s", export)
		}
		files := make(map[string]string)
		for _, tool := range []build{released, current} {
			files[tool.binary] = filepath.Join(t.TempDir(), "mixed.backup")
			tool.ctl(t, source, "backup", files[tool.binary])
		}
		for _, server := range []build{released, current} {
			n := start(server)
			for _, tool := range []build{released, current} {
				for _, file := range files {
					call(t, n, "PUT", "/queues/%2F/usual", `{"durable":true}`)
					for range 2 { // the second run resumes the first
						if out := tool.ctl(t, n, "restore", "--vhost", "/", file); strings.Contains(out.stdout+out.stderr, "unknown field") {
							t.Errorf("the restore reports %+v", out)
						}
					}
					awaitLength(t, n, "%2F", "usual", 1)
					call(t, n, "DELETE", "/queues/%2F/usual", "")
					call(t, n, "DELETE", "/queues/%2F/single", "")
				}
			}
			call(t, n, "POST", "/definitions/%2F", export)
			awaitLength(t, n, "%2F", "single", 0)
			check(t, n.Kill())
		}
	})
}
