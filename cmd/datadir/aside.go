package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/warrenmq/warren/cluster/log"
)

// asidePrefix and an incarnation name a subdirectory with the data of an earlier identity. Only an operator deletes it.
const asidePrefix = "replaced-"

// moveAside is the advice that every error gives instead of emptying a directory.
const moveAside = "move the directory's contents elsewhere and start the node, which then starts empty, and rejoins its cluster if it has one. " +
	"Keep the contents until your queues have their messages again, because they may hold the only copy of confirmed messages"

// MarkReplaced is like MarkForReset, but the next start keeps the data in a subdirectory.
func (d *Dir) MarkReplaced(then Plan) error {
	old := Dir{path: filepath.Join(d.path, asidePrefix+d.id.Incarnation), id: d.id}
	if err := os.MkdirAll(old.path, 0o750); err != nil {
		return d.notWritable(err)
	}
	if err := old.writeIdentity(); err != nil {
		return d.notWritable(err)
	}
	return d.markForReset(pendingReset{Plan: then, Aside: filepath.Base(old.path)})
}

// SetAside returns the subdirectory to which Open has moved the data after MarkReplaced, or "".
func (d *Dir) SetAside() string { return d.aside }

// ReplacedData lists the subdirectories with the data of earlier identities.
func (d *Dir) ReplacedData() (paths []string, err error) {
	for _, part := range []string{"", "log", "meta", "groups"} {
		entries, err := os.ReadDir(filepath.Join(d.path, part))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), asidePrefix) {
				paths = append(paths, filepath.Join(d.path, part, e.Name()))
			}
		}
	}
	return paths, nil
}

// setAside moves the data into the named subdirectory. It is safe to repeat after a crash.
func (d *Dir) setAside(name string) error {
	d.aside = filepath.Join(d.path, name)
	for _, part := range []string{"log", "meta", "groups"} {
		from := filepath.Join(d.path, part)
		err := moveContents(from, filepath.Join(d.aside, part))
		if errors.Is(err, syscall.EXDEV) { // the part is on a disk of its own
			err = moveContents(from, filepath.Join(from, name))
		}
		if err != nil {
			return err
		}
	}
	for _, part := range []string{"meta.renewed", "groups.db"} {
		if err := os.Rename(filepath.Join(d.path, part), filepath.Join(d.aside, part)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return log.OSFS().SyncDir(d.aside)
}

func moveContents(from, to string) error {
	entries, err := os.ReadDir(from)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if err := os.MkdirAll(to, 0o750); err != nil {
		return err
	}
	for _, e := range entries {
		if !isData(e) {
			continue
		}
		if err := os.Rename(filepath.Join(from, e.Name()), filepath.Join(to, e.Name())); err != nil {
			return err
		}
	}
	return log.OSFS().SyncDir(to)
}

// isData reports whether an entry of log, meta or groups belongs to the node's current identity.
func isData(e os.DirEntry) bool {
	return e.Name() != "lost+found" && !strings.HasPrefix(e.Name(), asidePrefix)
}
