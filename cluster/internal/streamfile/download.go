package streamfile

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/warrenmq/warren/cluster/log"
)

// Download is a partial copy of a file from another node. Its bytes survive Close and a restart, until Install or Store.Remove. It is not
// safe for concurrent use. The caller must call Close, even after Install.
type Download struct {
	store    *Store
	id       ID
	file     log.File // nil after Close
	replaces *file    // the catalog's entry at the start, or nil
	offset   int64
	unsynced int
}

// Download starts or resumes the download of a file. A file can have only one open Download.
func (s *Store) Download(id ID) (*Download, error) {
	s.naming <- struct{}{}
	s.mu.Lock()
	busy, replaces := s.partials[id], s.catalog[id.Group][id]
	s.partials[id] = true
	s.mu.Unlock()
	<-s.naming
	if busy {
		return nil, fmt.Errorf("%s is already being downloaded", id)
	}
	d := &Download{store: s, id: id, replaces: replaces}
	name := s.path(id, partialExtension)
	f, err := s.withDescriptor(s.fs.Open, name)
	if errors.Is(err, fs.ErrNotExist) {
		if err = s.fs.MkdirAll(s.dir); err == nil { // the whole directory may be gone
			f, err = s.withDescriptor(s.fs.Create, name)
		}
	}
	if err != nil {
		d.release()
		return nil, err
	}
	d.file = f
	size, err := f.Size()
	if err != nil {
		return nil, errors.Join(err, d.Close())
	}
	d.offset = min(size, int64(id.Size))
	return d, nil
}

// HasDownload reports whether a file has an unfinished download. It does not use the disk.
func (s *Store) HasDownload(id ID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, partial := s.partials[id]
	return partial
}

// Offset returns the number of bytes that the download has. It is complete at ID.Size.
func (d *Download) Offset() int64 { return d.offset }

// Append adds the bytes that follow Offset.
func (d *Download) Append(p []byte) error {
	if err := d.WriteAt(p, d.offset); err != nil {
		return err
	}
	d.offset += int64(len(p))
	return nil
}

// WriteAt overwrites bytes, for example a corrupt block with another node's copy. It does not change Offset.
func (d *Download) WriteAt(p []byte, offset int64) error {
	if err := d.id.checkRange(offset, len(p)); err != nil {
		return err
	}
	if err := d.file.WriteV([][]byte{p}, offset); err != nil {
		return err
	}
	d.unsynced += len(p)
	if d.unsynced < syncBytes {
		return nil
	}
	d.unsynced = 0
	return d.file.Sync()
}

// ReadAt fills p with bytes that the download has. They are not verified.
func (d *Download) ReadAt(p []byte, offset int64) error { return readFull(d.file, p, offset) }

// Install verifies the complete download, and makes it the store's durable copy of the file. If it fails with ErrCorrupt, Offset has moved
// back to the first corrupt block, or to 0 if the header or the index is corrupt. The download can continue from there.
func (d *Download) Install(pace Pace) error {
	if d.offset != int64(d.id.Size) {
		return fmt.Errorf("%s: the download has only %d bytes", d.id, d.offset)
	}
	intact, err := verify(d.id, d.ReadAt, pace)
	if errors.Is(err, ErrCorrupt) {
		d.offset = intact
		err = errors.Join(err, d.file.Truncate(intact))
	}
	if err != nil {
		return fmt.Errorf("download of %s: %w", d.id, err)
	}
	if err := d.file.Sync(); err != nil {
		d.offset = 0 // after a failed sync, the cached bytes may differ from those on the disk
		return errors.Join(err, d.file.Truncate(0))
	}
	if err := d.store.install(d.store.path(d.id, partialExtension), d.id); err != nil {
		return err
	}
	err, d.file = d.file.Close(), nil
	d.store.mu.Lock()
	defer d.store.mu.Unlock()
	delete(d.store.partials, d.id)
	return err
}

// Close keeps the bytes for a later Download, unless a Writer has created the file meanwhile.
func (d *Download) Close() (err error) {
	if d.file == nil {
		return nil
	}
	err, d.file = d.file.Close(), nil
	s := d.store
	s.naming <- struct{}{}
	defer func() { <-s.naming }()
	d.release()
	if current, missing := s.lookup(d.id); missing == nil && current != d.replaces {
		err = errors.Join(err, s.removePartial(d.id))
	}
	return err
}

func (d *Download) release() {
	d.store.mu.Lock()
	defer d.store.mu.Unlock()
	d.store.partials[d.id] = false
}

func (id ID) checkRange(offset int64, length int) error {
	if offset < 0 || uint64(offset)+uint64(length) > id.Size {
		return fmt.Errorf("%s: %d bytes at offset %d are outside the file", id, length, offset)
	}
	return nil
}
