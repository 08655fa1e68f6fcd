package log

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
)

const (
	asideSuffix   = ".orphan"
	asideTempName = "aside.tmp"
)

// asideName identifies the record by its entry and its position. Compaction never moves a corrupt record.
func (r *CorruptRecord) asideName() string {
	return fmt.Sprintf("%d-%d-%s-%d%s", r.at.group.id, r.at.index, r.File(), r.offset, asideSuffix)
}

// SetAside durably copies the record to a file of its own, so that its bytes outlast the segment. It returns the file's path. Sectors that
// cannot be read are left as zeros. An existing copy is kept, and only a repair of the record deletes it.
func (r *CorruptRecord) SetAside() (name string, err error) {
	l := r.at.group.log
	l.repairing <- struct{}{}
	defer func() { <-l.repairing }()
	name = path.Join(l.dir, r.asideName())
	names, err := l.fs.ReadDir(l.dir)
	if err == nil && !slices.Contains(names, r.asideName()) {
		temp := path.Join(l.dir, asideTempName)
		if err = r.copyTo(temp); err == nil {
			err = l.fs.Rename(temp, name)
		} else if removal := l.fs.Remove(temp); !errors.Is(removal, fs.ErrNotExist) {
			err = errors.Join(err, removal)
		}
	}
	if err == nil {
		err = l.fs.SyncDir(l.dir)
	}
	if err != nil {
		return "", fmt.Errorf("set the corrupt record aside: %w", err)
	}
	return name, nil
}

func (r *CorruptRecord) copyTo(name string) (err error) {
	l := r.at.group.log
	from, err := l.files.acquire(r.at.seg)
	if err != nil {
		return err
	}
	defer l.files.release(r.at.seg)
	to, err := l.fs.Create(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, to.Close()) }()
	buf := make([]byte, min(max(r.end-r.offset, 0), readMax))
	for at := r.offset; at < r.end; at += readMax {
		b := buf[:min(r.end-at, readMax)]
		if err := readAround(from, b, at); err != nil {
			return err
		}
		if err := to.WriteV([][]byte{b}, at-r.offset); err != nil {
			return err
		}
	}
	return to.Sync()
}

// readAround fills b, with zeros in place of the pages that are unreadable or past the end of the file.
func readAround(f File, b []byte, off int64) error {
	if readFull(f, b, off) == nil {
		return nil
	}
	clear(b)
	for len(b) > 0 {
		n := min(int64(len(b)), blockBytes-off%blockBytes)
		if err := readWritten(f, b[:n], off); err != nil && !errors.Is(err, ErrCorrupt) {
			return err
		}
		b, off = b[n:], off+n
	}
	return nil
}

// repaired forgets a record that is intact again, and deletes the copy that SetAside may have made.
func (r *CorruptRecord) repaired() {
	l := r.at.group.log
	if err := l.fs.Remove(path.Join(l.dir, r.asideName())); err != nil && !errors.Is(err, fs.ErrNotExist) {
		l.cfg.Logger.Warn("cannot delete the copy of a log entry that was repaired", "error", err)
	}
	r.Forget()
}
