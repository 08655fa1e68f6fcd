// Package spilling moves messages of transient queues to disk when the messages do not fit in memory.
package spilling

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/broker/transient"
	"github.com/warrenmq/warren/broker/transient/spill"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cmd/node/internal/gauge"
)

// Spiller is a transient.Spiller that writes to a directory.
type Spiller struct{ *transient.Spiller }

// New prepares the directory at path, and uses it as cfg.Disk.
func New(l *transient.Log, fs log.FS, path string, cfg transient.SpillConfig) (Spiller, error) {
	dir := spillDir{fs, path}
	if err := dir.reset(); err != nil {
		return Spiller{}, fmt.Errorf("prepare the directory for transient messages: %w", err)
	}
	cfg.Disk = dir
	return Spiller{transient.NewSpiller(l, cfg)}, nil
}

// Collect adds the memory and disk use of transient queues.
func (sp Spiller) Collect(f *metrics.Families) {
	s := sp.Stats()
	f.Gauge("warren_transient_memory_bytes", "Memory used by the messages of non-durable and exclusive queues.", float64(s.MemoryBytes))
	f.Gauge("warren_transient_memory_limit_bytes",
		"Memory limit for the messages of non-durable and exclusive queues. When half of it is used, messages are moved to disk.", float64(s.MemoryLimit))
	f.Gauge("warren_transient_disk_bytes", "Disk space used by messages that non-durable and exclusive queues have moved out of memory.", float64(s.DiskBytes))
	f.Gauge("warren_transient_spill_stalled",
		"1 while non-durable and exclusive queues cannot move messages to disk because the disk is full or failing.", gauge.Of(s.Stalled))
}

// spillDir implements spill.Disk on a directory. It keeps no files open, so even a large backlog
// uses no file descriptors.
type spillDir struct {
	fs   log.FS
	path string
}

// reset creates the directory and removes any files left by an earlier process.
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
