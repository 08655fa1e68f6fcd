package chaos

import (
	"context"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/testbed"
	"github.com/warrenmq/warren/test/chaos/workload"
)

// damageStreamFile stops a node, damages one of its segment files, and restarts the node. A node may have no such file, for example without
// the streams workload. The fault is then only a kill.
func damageStreamFile(damage func(f *injection, name string)) func(*injection) {
	return func(f *injection) {
		var names []string
		f.outage(f.a)
		f.kill(f.a)
		f.disks(func(d *testbed.Disk) (err error) {
			names, err = d.StreamFiles()
			return err
		}, f.a)
		names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, workload.StreamFileSuffix) })
		if len(names) > 0 {
			damage(f, path.Join(testbed.StreamsDir, names[f.rng.IntN(len(names))]))
		} else {
			f.record(history.Event{Type: history.Note, Node: f.a, Detail: "no segment file to damage"})
		}
		f.wait(f.hold)
		f.heal()
		f.start(f.a)
	}
}

func flipStreamFile(f *injection, name string) { f.flipBit(f.a, name) }

func deleteStreamFile(f *injection, name string) {
	f.record(history.Event{Type: history.Note, Node: f.a, Detail: "deleted " + name})
	f.step(func(context.Context) error { return os.Remove(filepath.Join(f.node(f.a).Disk.DataDir(), name)) })
}
