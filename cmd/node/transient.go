package node

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
	"github.com/warrenmq/warren/broker/transient/spill"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/log"
)

// spillDirectory is where in the data directory transient messages are spilled to.
const spillDirectory = "transient"

// assembleTransient creates the log of this node's transient queues, which spills to disk.
func (n *Node) assembleTransient() error {
	dir := spillDir{n.cfg.World.FS, n.path(spillDirectory)}
	if err := dir.reset(); err != nil {
		return fmt.Errorf("prepare the directory for transient messages: %w", err)
	}
	n.transient = transient.NewLog(n.transientBytes(), func(touched []queue.ID) { n.engines.Applied(cluster.TransientGroup, touched) })
	n.transient.Clock = n.clock.Now
	n.spiller = transient.NewSpiller(n.transient, transient.SpillConfig{Disk: dir, CheckSpace: n.alarms.CheckDisk, Logger: n.logger.With("category", "queue")})
	return nil
}

// transientBytes returns the memory limit for the messages of transient queues.
func (n *Node) transientBytes() uint64 {
	if n.cfg.TransientBytes > 0 {
		return n.cfg.TransientBytes
	}
	return min(n.usableMemory()/8, 64<<20)
}

func (n *Node) addTransientMetrics(f *metrics.Families) {
	s, stalled := n.spiller.Stats(), 0.0
	if s.Stalled {
		stalled = 1
	}
	f.Gauge("warren_transient_memory_bytes", "Memory used by the messages of non-durable and exclusive queues.", float64(s.MemoryBytes))
	f.Gauge("warren_transient_memory_limit_bytes", "Memory limit for the messages of non-durable and exclusive queues. When half of it is used, messages are moved to disk.", float64(s.MemoryLimit))
	f.Gauge("warren_transient_disk_bytes", "Disk space used by messages that non-durable and exclusive queues have moved out of memory.", float64(s.DiskBytes))
	f.Gauge("warren_transient_spill_stalled", "1 while non-durable and exclusive queues cannot move messages to disk because the disk is full or failing.", stalled)
}

// spillDir is a directory as a spill.Disk. It keeps no file open, so a backlog of any size needs
// no file descriptors.
type spillDir struct {
	fs   log.FS
	path string
}

// reset creates the directory and removes the files of an earlier process.
func (d spillDir) reset() error {
	if err := d.fs.MkdirAll(d.path); err != nil {
		return err
	}
	names, err := d.fs.ReadDir(d.path)
	for _, name := range names {
		if err == nil && strings.HasSuffix(name, spill.Extension) {
			err = d.Remove(name)
		}
	}
	return err
}

func (d spillDir) Create(name string) (io.WriteCloser, error) {
	f, err := d.fs.Create(filepath.Join(d.path, name))
	if err != nil {
		return nil, err
	}
	return &appender{File: f}, nil
}

func (d spillDir) ReadAt(name string, p []byte, offset int64) error {
	f, err := d.fs.Open(filepath.Join(d.path, name))
	if err != nil {
		return err
	}
	_, err = io.ReadFull(io.NewSectionReader(f, offset, int64(len(p))), p)
	return errors.Join(err, f.Close())
}

func (d spillDir) Remove(name string) error { return d.fs.Remove(filepath.Join(d.path, name)) }

// appender writes a file sequentially.
type appender struct {
	log.File
	offset int64
}

func (a *appender) Write(p []byte) (int, error) {
	if err := a.WriteV([][]byte{p}, a.offset); err != nil {
		return 0, err
	}
	a.offset += int64(len(p))
	return len(p), nil
}
