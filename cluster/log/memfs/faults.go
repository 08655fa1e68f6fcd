package memfs

import (
	"fmt"
	"io/fs"
	"path"
	"time"
)

// Slow makes every sync take delay.
func (d *FS) Slow(delay time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.delay = delay
}

// Hang makes writes and syncs wait until Release or Crash.
func (d *FS) Hang() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.hung == nil {
		d.hung = make(chan struct{})
	}
}

// Release unblocks the writes and syncs blocked by Hang.
func (d *FS) Release() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.hung != nil {
		close(d.hung)
		d.hung = nil
	}
}

// FailSync makes every sync return err and leave the data unsynced. A nil err clears the fault.
func (d *FS) FailSync(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.syncErr = err
}

// FailWrites makes every write return err. A nil err clears the fault.
func (d *FS) FailWrites(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.writeErr = err
}

// FailOpens makes every call that opens a file or a directory return err. A nil err clears the fault.
func (d *FS) FailOpens(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.openErr = err
}

// Limit caps the total size of all files. An operation that would exceed the cap fails with ENOSPC. A negative value removes the cap.
func (d *FS) Limit(bytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.space = bytes
}

// Syncs returns the number of file syncs so far.
func (d *FS) Syncs() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.syncs
}

// Reads returns the number of reads so far, and the number of bytes that they requested.
func (d *FS) Reads() (calls, bytes uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.reads, d.readBytes
}

// Peek returns a file's bytes.
func (d *FS) Peek(name string) ([]byte, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.names[path.Clean(name)]
	if n == nil {
		return nil, fmt.Errorf("peek %s: %w", name, fs.ErrNotExist)
	}
	b := make([]byte, n.size)
	n.read(b, 0)
	return b, nil
}

// Poke durably overwrites bytes of a file, to simulate corruption.
func (d *FS) Poke(name string, b []byte, off int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.names[path.Clean(name)]
	if n == nil {
		return fmt.Errorf("poke %s: %w", name, fs.ErrNotExist)
	}
	n.write(b, off)
	n.sync()
	return nil
}

// Spoil makes the sector at the given offset permanently unreadable and unwritable.
func (d *FS) Spoil(name string, off int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.names[path.Clean(name)]
	if n == nil {
		return fmt.Errorf("spoil %s: %w", name, fs.ErrNotExist)
	}
	n.bad = append(n.bad, off-off%sectorBytes)
	return nil
}

// Unspoil undoes every Spoil, like a disk that recovers from a temporary fault.
func (d *FS) Unspoil() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.names {
		n.bad = nil
	}
}

// Cut shortens a file, durably.
func (d *FS) Cut(name string, size int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.names[path.Clean(name)]
	if n == nil {
		return fmt.Errorf("cut %s: %w", name, fs.ErrNotExist)
	}
	n.truncate(size)
	n.sync()
	return nil
}

// hang blocks while the fault injected by Hang is active.
func (d *FS) hang() error {
	d.mu.Lock()
	hung, err := d.hung, d.check()
	d.mu.Unlock()
	if err != nil {
		return err
	}
	if hung != nil {
		<-hung
	}
	return nil
}

// wait simulates the duration of a sync.
func (d *FS) wait() error {
	if err := d.hang(); err != nil {
		return err
	}
	d.mu.Lock()
	delay := d.delay
	d.mu.Unlock()
	if delay > 0 {
		time.Sleep(delay)
	}
	return nil
}

// Used returns the total size of all files, which is what Limit caps.
func (d *FS) Used() (bytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, node := range d.names {
		bytes += node.size
	}
	return bytes
}
