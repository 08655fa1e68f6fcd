package testbed

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// diskBytes is the base size of a disk. It covers several log segments, the backlog of the fault disk-fill, and the 192 MiB that Warren
// reserves or keeps free.
const diskBytes = 1280 << 20

// Requests and flags from linux/fs.h and linux/ext4.h.
const (
	ioctlFreeze        = 0xc0045877 // FIFREEZE
	ioctlThaw          = 0xc0045878 // FITHAW
	ioctlShutdown      = 0x8004587d // EXT4_IOC_SHUTDOWN
	shutdownNoLogFlush = 2          // EXT4_GOING_FLAGS_NOLOGFLUSH
)

// Disk is an ext4 file system in a loop-mounted sparse image.
type Disk struct {
	image, dir string
	extraBytes int64
	// root is a handle to the mount point, open while the disk is mounted. All ioctls use this handle, so they cannot affect another file
	// system by mistake.
	root   *os.File
	frozen bool
}

// DataDir is the node's data directory.
func (d *Disk) DataDir() string { return filepath.Join(d.dir, "data") }

// Format replaces the disk with an empty one. The node must not be running.
func (d *Disk) Format() error {
	if err := errors.Join(d.unmount(), os.RemoveAll(d.image), os.MkdirAll(d.dir, 0o700)); err != nil {
		return err
	}
	if err := errors.Join(os.WriteFile(d.image, nil, 0o600), os.Truncate(d.image, diskBytes+d.extraBytes)); err != nil {
		return err
	}
	if err := run("mkfs.ext4", "-q", "-m", "0", "-b", "4096", "-N", "4096", "-J", "size=8", d.image); err != nil {
		return err
	}
	return d.mount()
}

func (d *Disk) mount() error {
	if err := run("mount", "-t", "ext4", "-o", "loop,discard", d.image, d.dir); err != nil {
		return err
	}
	root, err := os.Open(d.dir)
	if err != nil {
		return err
	}
	var own, parent unix.Stat_t
	if err := errors.Join(unix.Fstat(int(root.Fd()), &own), unix.Stat(filepath.Dir(d.dir), &parent)); err != nil {
		return errors.Join(err, root.Close())
	}
	if own.Dev == parent.Dev {
		return errors.Join(fmt.Errorf("%s is not a mount point after mounting it", d.dir), root.Close())
	}
	d.root = root
	return nil
}

func (d *Disk) unmount() error {
	if d.root == nil {
		return nil
	}
	err := d.root.Close()
	d.root = nil
	return errors.Join(err, run("umount", d.dir))
}

// Remount remounts the disk and replays the ext4 journal, as a reboot does. The node must not be running.
func (d *Disk) Remount() error {
	if err := d.unmount(); err != nil {
		return err
	}
	return d.mount()
}

func (d *Disk) requireMounted() error {
	if d.root == nil {
		return fmt.Errorf("%s is not mounted", d.dir)
	}
	return nil
}

func (d *Disk) ioctl(name string, request uint, value int) error {
	if err := d.requireMounted(); err != nil {
		return err
	}
	if err := unix.IoctlSetPointerInt(int(d.root.Fd()), request, value); err != nil {
		return fmt.Errorf("%s %s: %w", name, d.dir, err)
	}
	return nil
}

// Fail discards all unsynced writes. All I/O then fails until Remount is called.
func (d *Disk) Fail() error { return d.ioctl("shut down", ioctlShutdown, shutdownNoLogFlush) }

// MakeReadOnly aborts the journal, as ext4 does after an error. All writes then fail until Remount is called.
func (d *Disk) MakeReadOnly() error {
	if err := d.requireMounted(); err != nil {
		return err
	}
	return run("mount", "-o", "remount,errors=remount-ro,abort", d.dir)
}

// device returns the number of the loop device, as major:minor.
func (d *Disk) device() (string, error) {
	number, err := output("", "mountpoint", "--fs-devno", d.dir)
	return strings.TrimSpace(number), err
}

// Freeze blocks all writes until Thaw.
func (d *Disk) Freeze() error {
	err := d.ioctl("freeze", ioctlFreeze, 0)
	d.frozen = d.frozen || err == nil
	return err
}

// Thaw lets writes continue. It does nothing if the disk is not frozen.
func (d *Disk) Thaw() error {
	if !d.frozen {
		return nil
	}
	d.frozen = false
	return d.ioctl("thaw", ioctlThaw, 0)
}

func (d *Disk) filler() string { return filepath.Join(d.dir, "filler") }

// Fill allocates all free space, without writing to it.
func (d *Disk) Fill() error {
	if err := d.requireMounted(); err != nil {
		return err
	}
	f, err := os.Create(d.filler())
	if err != nil {
		return err
	}
	for offset, size := int64(0), int64(64<<20); size >= 4096; {
		switch err := Allocate(f, offset, size); {
		case err == nil:
			offset += size
		case errors.Is(err, unix.ENOSPC):
			size /= 2
		case !errors.Is(err, unix.EINTR):
			return errors.Join(fmt.Errorf("fill %s: %w", d.dir, err), f.Close())
		}
	}
	return f.Close()
}

// Shrink allocates all free space except for the given number of bytes.
func (d *Disk) Shrink(free int64) error {
	if err := d.requireMounted(); err != nil {
		return err
	}
	var stat unix.Statfs_t
	if err := unix.Fstatfs(int(d.root.Fd()), &stat); err != nil {
		return err
	}
	excess := int64(stat.Bavail)*int64(stat.Bsize) - free
	if excess <= 0 {
		return fmt.Errorf("%s has only %d bytes free, and cannot shrink to %d", d.dir, free+excess, free)
	}
	f, err := os.Create(d.filler())
	if err != nil {
		return err
	}
	for err = unix.EINTR; errors.Is(err, unix.EINTR); {
		err = Allocate(f, 0, excess)
	}
	return errors.Join(err, f.Close())
}

// Free deletes the file created by Fill or Shrink. It syncs the deletion, so that a power loss cannot bring the file back.
func (d *Disk) Free() error {
	if err := os.Remove(d.filler()); err != nil {
		return err
	}
	dir, err := os.Open(d.dir)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// OldestSegment returns the name of the oldest log segment, relative to the data directory.
func (d *Disk) OldestSegment() (string, error) {
	names, err := fs.Glob(os.DirFS(d.DataDir()), "log/*.seg")
	if len(names) == 0 {
		return "", errors.Join(fmt.Errorf("%s has no log segment", d.DataDir()), err)
	}
	return names[0], nil
}

// StreamsDir is the directory of the streams' segment files, relative to the data directory.
const StreamsDir = "log/streams"

// StreamFiles returns the names in StreamsDir.
func (d *Disk) StreamFiles() (names []string, err error) {
	entries, err := os.ReadDir(filepath.Join(d.DataDir(), StreamsDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}

// FlipBit flips one random bit in the files matching pattern, and returns the bit's location. The pattern is relative to the data
// directory. FlipBit skips zero bytes, because most of them are preallocated space.
func (d *Disk) FlipBit(rng *rand.Rand, pattern string) (string, error) {
	if err := d.requireMounted(); err != nil {
		return "", err
	}
	names, err := fs.Glob(os.DirFS(d.DataDir()), pattern)
	if err != nil {
		return "", err
	}
	rng.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	for _, name := range names {
		path := filepath.Join(d.DataDir(), name)
		content, err := os.ReadFile(path)
		if errors.Is(err, unix.EISDIR) {
			continue
		}
		if err != nil {
			return "", err
		}
		offset, ok := randomNonZero(rng, content)
		if !ok {
			continue
		}
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return "", err
		}
		bit := rng.IntN(8)
		_, err = f.WriteAt([]byte{content[offset] ^ 1<<bit}, int64(offset))
		return fmt.Sprintf("%s, byte %d, bit %d", name, offset, bit), errors.Join(err, f.Sync(), f.Close())
	}
	return "", fmt.Errorf("no file with data matches %s in %s", pattern, d.DataDir())
}

func randomNonZero(rng *rand.Rand, content []byte) (offset int, ok bool) {
	seen := 0
	for i, b := range content {
		if b == 0 {
			continue
		}
		if seen++; rng.IntN(seen) == 0 { // reservoir sampling
			offset = i
		}
	}
	return offset, seen > 0
}
