package ctl

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/warrenmq/warren/cmd/internal/atomicfile"
)

// syncEvery is the number of bytes written between syncs. One large sync at the end could stall a broker that uses the same disk.
const syncEvery = 32 << 20

var errFileExists = errors.New("it already exists; use --force to replace it")

// atomicFile is a file that appears under its final name only when it is complete and durable. Its mode is 0600.
type atomicFile struct {
	temp     *os.File
	path     string
	replace  bool
	unsynced int
	synced   chan error // result of the last background sync; empty while a sync is running
}

func createAtomic(path string, replace bool) (*atomicFile, error) {
	if err := checkReplaceable(path, replace); err != nil {
		return nil, err
	}
	temp, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*.tmp")
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, e.Err // omit the temporary file name, which would confuse the user
	} else if err != nil {
		return nil, err
	}
	f := &atomicFile{temp: temp, path: path, replace: replace, synced: make(chan error, 1)}
	f.synced <- nil
	return f, nil
}

func checkReplaceable(path string, replace bool) error {
	switch info, err := os.Lstat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return errors.Unwrap(err)
	case !info.Mode().IsRegular(): // a rename would replace the device or symlink instead of writing to it
		return errors.New("it is not a regular file; name a file, or use - and redirect the output")
	case !replace:
		return errFileExists
	}
	return nil
}

func (f *atomicFile) Write(p []byte) (int, error) {
	f.unsynced += len(p)
	if f.unsynced >= syncEvery {
		if err := <-f.synced; err != nil {
			f.synced <- err
			return 0, err
		}
		f.unsynced = 0
		go func() { f.synced <- f.temp.Sync() }()
	}
	return f.temp.Write(p)
}

// commit moves the file to its final path. It must be called at most once.
func (f *atomicFile) commit() error {
	if err := errors.Join(<-f.synced, f.temp.Sync(), f.temp.Close()); err != nil {
		return err
	}
	// If overwriting is not allowed, try a hard link first: unlike a rename, it fails if another process has created f.path in the
	// meantime. It also fails on file systems without hard links, so check that the path is still free, and then rename.
	if f.replace || os.Link(f.temp.Name(), f.path) != nil {
		if err := checkReplaceable(f.path, f.replace); err != nil {
			return err
		}
		if err := os.Rename(f.temp.Name(), f.path); err != nil {
			return err
		}
	}
	f.discard()
	return atomicfile.SyncDir(filepath.Dir(f.path))
}

// discard deletes the temporary file. After commit, the file remains under its final name.
func (f *atomicFile) discard() {
	f.temp.Close() // ignore errors, because the file may already be closed or renamed
	os.Remove(f.temp.Name())
}
