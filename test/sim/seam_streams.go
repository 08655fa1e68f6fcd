package sim

import (
	"context"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/test/chaos/workload"
)

const streamsDir = "/data/log/streams"

// The sizes are tiny, so that each stream of a campaign closes a segment every few seconds.
var (
	streamSizes         = workload.StreamSizes{File: 2 << 10, Large: 256}
	streamSegmentLimits = group.SegmentLimits{Bytes: uint64(streamSizes.File)}
)

// auditStreams records the final state of the streams workload, if the campaign includes that workload.
func (k *campaign) auditStreams(ctx context.Context) {
	err := k.clients.AuditStreams(ctx)
	if err == nil {
		err = k.clients.AuditStreamFiles(ctx, func(node int) ([]string, error) { return k.c.Machines[node-1].reachableFiles() })
	}
	if err != nil {
		k.c.failure("%v", err)
	}
}

func (m *Machine) streamFiles() ([]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.disk.files.ReadDir(streamsDir)
}

// damageStreamFile stops a node, and deletes one of its segment files or flips a bit in it.
func (m *Machine) damageStreamFile(f Fault) {
	time.Sleep(f.For)
	m.Kill()
	defer m.Start()
	names, err := m.streamFiles()
	if err != nil {
		m.c.failure("%s: %v", m.Name, err)
		return
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, workload.StreamFileSuffix) })
	if len(names) == 0 {
		m.c.logger.Info("-- no segment file to damage", "node", m.Name)
		return
	}
	slices.Sort(names)
	m.mu.Lock()
	defer m.mu.Unlock()
	rng, files := rand.New(rand.NewPCG(uint64(f.For), 0)), m.disk.files
	name := path.Join(streamsDir, names[rng.IntN(len(names))])
	m.c.logger.Info("-- "+f.Kind, "node", m.Name, "file", name)
	content, err := files.Peek(name)
	switch {
	case err != nil:
	case f.Kind == "fileloss":
		err = files.Remove(name)
	default:
		at := rng.IntN(len(content))
		err = files.Poke(name, []byte{content[at] ^ 1<<rng.IntN(8)}, int64(at))
	}
	if err != nil {
		m.c.failure("%s: %v", m.Name, err)
	}
}
