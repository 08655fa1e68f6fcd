package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/warrenmq/warren/test/chaos/testbed"
)

// fillStep is the smallest allocation that fill attempts.
const fillStep = int64(4) << 10

// disk is a loop-mounted file system.
type disk struct{ image, dir string }

// mount mounts a new file system on dir, with a size such as "1G". It requires root.
func mount(ctx context.Context, dir, size string) (*disk, error) {
	d := &disk{image: dir + ".img", dir: dir}
	for _, argv := range [][]string{
		{"truncate", "-s", size, d.image},
		{"mkfs.ext4", "-q", d.image},
		{"mount", "-o", "loop", d.image, dir},
	} {
		if err := system(ctx, argv...); err != nil {
			return nil, errors.Join(err, os.Remove(d.image))
		}
	}
	return d, nil
}

func (d *disk) unmount() error {
	return errors.Join(system(context.Background(), "umount", "-l", d.dir), os.Remove(d.image))
}

// system runs an external command.
func system(ctx context.Context, argv ...string) error {
	out, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}

// other returns the path of the file that fill uses to take up disk space.
func (d *disk) other() string { return filepath.Join(d.dir, "other") }

// fill allocates disk space until only the given number of bytes is free. With 0, it also uses up the blocks reserved for root.
func (d *disk) fill(leave int64) (err error) {
	f, err := os.OpenFile(d.other(), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("fill a disk: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return fmt.Errorf("fill a disk: %w", err)
	}
	var s syscall.Statfs_t
	if err := syscall.Statfs(d.dir, &s); err != nil {
		return fmt.Errorf("fill a disk: %w", err)
	}
	size, grow := info.Size(), int64(s.Bavail)*int64(s.Bsize)-leave
	if leave == 0 {
		grow = int64(s.Bfree) * int64(s.Bsize)
	}
	for grow >= fillStep {
		err := testbed.Allocate(f, size, grow)
		switch {
		case err == nil && leave > 0:
			return nil
		case err == nil:
			size += grow
		case errors.Is(err, syscall.EINTR):
		case errors.Is(err, syscall.ENOSPC) && leave == 0:
			grow /= 2
		default:
			return fmt.Errorf("fill a disk: %w", err)
		}
	}
	return nil
}

// clear removes the filler file.
func (d *disk) clear() error { return os.Remove(d.other()) }
