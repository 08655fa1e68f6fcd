package stable

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	boltErrors "go.etcd.io/bbolt/errors"

	"github.com/warrenmq/warren/cluster/log"
)

const (
	version     = 1
	roomBytes   = 1 << 20               // disk space reserved for the file, so that terms and votes can be stored on a full disk
	lockTimeout = 10 * time.Millisecond // so short that bbolt tries the lock only once
)

var (
	valuesBucket = []byte("values")
	formatBucket = []byte("format")
	versionKey   = []byte("version")
	sumKey       = []byte("sum")
)

// Verify checks the file read-only and returns the number of stored groups. It returns log.ErrCorrupt if the file is corrupt, and
// log.ErrLocked if a process has the file open.
func Verify(path string) (groups int, err error) {
	v, _, err := readFile(path)
	return len(v), err
}

// readFile returns the verified content of the file. A missing file counts as empty. Corruption can cause a panic or a memory fault in
// bbolt, and readFile converts both to errors.
func readFile(path string) (v values, s sum, err error) {
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return values{}, sum{}, nil
	}
	if err := CheckMetas(path); err != nil {
		return nil, sum{}, err
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", log.ErrCorrupt, p)
		}
	}()
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: lockTimeout})
	switch {
	case errors.Is(err, boltErrors.ErrTimeout):
		return nil, sum{}, log.ErrLocked
	case errors.Is(err, boltErrors.ErrInvalid), errors.Is(err, boltErrors.ErrChecksum), errors.Is(err, boltErrors.ErrVersionMismatch):
		return nil, sum{}, fmt.Errorf("%w: %w", log.ErrCorrupt, err)
	case err != nil:
		return nil, sum{}, err
	}
	err = db.View(func(tx *bbolt.Tx) error {
		if err := CheckPages(path); err != nil {
			return err
		}
		if err := checkVersion(tx); err != nil {
			return err
		}
		v, s, err = readAll(tx)
		return err
	})
	return v, s, errors.Join(err, db.Close())
}

// Layout of bbolt's two meta pages. Warren verifies both, because bbolt silently falls back to the older page if the newer one is corrupt.
// That would undo the last write, perhaps a vote. An interrupted write cannot cause a bad hash, because each meta record fits in one
// sector.
const (
	metaOffset   = 16 // after the page header
	metaBytes    = 64 // the last 8 bytes are the FNV-1a hash of the rest
	pageSizeFrom = 8
)

// CheckMetas verifies both meta pages of a bbolt file.
func CheckMetas(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	page := make([]byte, 4096) // minimum page size; the first meta page gives the actual size
	for at, size := int64(0), int64(0); at <= size; at += size {
		n, err := f.ReadAt(page, at)
		if errors.Is(err, syscall.EIO) { // a sector that the disk cannot read
			return fmt.Errorf("read bbolt header page at offset %d: %w: %w", at, log.ErrCorrupt, err)
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if n < metaOffset+metaBytes {
			return fmt.Errorf("file has no bbolt header pages: %w", log.ErrCorrupt)
		}
		meta := page[metaOffset : metaOffset+metaBytes]
		h := fnv.New64a()
		h.Write(meta[:metaBytes-8])
		if h.Sum64() != binary.NativeEndian.Uint64(meta[metaBytes-8:]) {
			return fmt.Errorf("checksum mismatch in bbolt header page at offset %d: %w", at, log.ErrCorrupt)
		}
		size = int64(binary.NativeEndian.Uint32(meta[pageSizeFrom:]))
		if size < metaOffset+metaBytes {
			return fmt.Errorf("invalid page size %d: %w", size, log.ErrCorrupt)
		}
	}
	return nil
}

func checkVersion(tx *bbolt.Tx) error {
	format := tx.Bucket(formatBucket)
	if format == nil || tx.Bucket(valuesBucket) == nil {
		return fmt.Errorf("required bbolt buckets are missing: %w", log.ErrCorrupt)
	}
	switch v := format.Get(versionKey); {
	case len(v) != 1 || v[0] == 0:
		return fmt.Errorf("format version is missing: %w", log.ErrCorrupt)
	case v[0] > version:
		return fmt.Errorf("found format version %d, but this node supports up to %d: %w", v[0], version, log.ErrNewer)
	}
	return nil
}

// writeFile replaces the file with a new one that holds v.
func writeFile(path string, v values, s sum) (*bbolt.DB, error) {
	unfinished := path + ".new"
	if err := os.Remove(unfinished); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	db, err := bbolt.Open(unfinished, 0o600, &bbolt.Options{
		Timeout:        lockTimeout,
		NoFreelistSync: true,
		FreelistType:   bbolt.FreelistMapType,
	})
	if err != nil {
		return nil, err
	}
	log.Reserve(unfinished, roomBytes) // ignore errors: the reservation matters only on a full disk, where a failed write stops the process
	err = db.Update(func(tx *bbolt.Tx) error { return fill(tx, v, s) })
	if err == nil {
		err = os.Rename(unfinished, path)
	}
	if err == nil {
		err = log.OSFS().SyncDir(filepath.Dir(path))
	}
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

func fill(tx *bbolt.Tx, v values, s sum) error {
	format, err := tx.CreateBucket(formatBucket)
	if err != nil {
		return err
	}
	b, err := tx.CreateBucket(valuesBucket)
	if err != nil {
		return err
	}
	for group, keys := range v {
		for key, value := range keys {
			if err := put(b, &change{group: group, key: []byte(key), value: value}); err != nil {
				return err
			}
		}
	}
	return errors.Join(format.Put(versionKey, []byte{version}), format.Put(sumKey, s.bytes()))
}

// readAll reads and verifies all values.
func readAll(tx *bbolt.Tx) (values, sum, error) {
	v := values{}
	var total sum
	err := tx.Bucket(valuesBucket).ForEach(func(key, record []byte) error {
		if len(key) < 8 || len(record) < 4 || binary.LittleEndian.Uint32(record) != recordCRC(key, record[4:]) {
			return fmt.Errorf("invalid value for key % x: %w", key, log.ErrCorrupt)
		}
		total.count++
		total.crc ^= binary.LittleEndian.Uint32(record)
		v.apply(&change{
			group: binary.BigEndian.Uint64(key),
			key:   bytes.Clone(key[8:]),
			value: bytes.Clone(record[4:]),
		})
		return nil
	})
	if err == nil && !bytes.Equal(total.bytes(), tx.Bucket(formatBucket).Get(sumKey)) {
		err = fmt.Errorf("values are missing: %w", log.ErrCorrupt)
	}
	return v, total, err
}
