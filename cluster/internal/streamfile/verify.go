package streamfile

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"
	"strings"

	"github.com/warrenmq/warren/cluster/log"
)

// Pace is called before each read of a verification, with the number of bytes. It may block. If it fails, the verification ends with its
// error. A nil Pace does not limit the rate.
type Pace func(bytes int) error

// Verify reads a whole file, without using the caches, and checks it against its ID.
func (s *Store) Verify(id ID, pace Pace) error {
	f, err := s.lookup(id)
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.handles.remove(f) // an open descriptor would hide that the file was deleted or replaced
	s.mu.Unlock()
	_, err = verify(id, func(p []byte, offset int64) error { return s.readAt(f, p, offset) }, pace)
	if err != nil {
		return s.failed(f, err)
	}
	return nil
}

// VerifyDir verifies every complete file in a directory, which need not exist. It changes nothing. The error names each corrupt file.
func VerifyDir(disk log.FS, dir string) (intact int, err error) {
	names, err := disk.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	for _, name := range names {
		base, complete := strings.CutSuffix(name, completeExtension)
		id, named := parseID(base)
		if !complete || !named {
			continue
		}
		if failure := verifyFile(disk, path.Join(dir, name), id); failure != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", name, failure))
		} else {
			intact++
		}
	}
	return intact, err
}

func verifyFile(disk log.FS, name string, id ID) error {
	f, err := disk.Open(name)
	if err != nil {
		return err
	}
	_, err = verify(id, func(p []byte, offset int64) error { return readFull(f, p, offset) }, nil)
	return errors.Join(err, f.Close())
}

// verify checks a whole file. After an error, intact is the offset of the first block that is not known to be intact.
func verify(id ID, read ReadFunc, pace Pace) (intact int64, err error) {
	x, err := readIndex(id, read)
	if err != nil {
		return 0, err
	}
	w := window{read: read, pace: pace, end: int64(id.Size) - int64(len(x.entries))}
	for i := range x.blocks() {
		b := x.block(i)
		if b.chunked() {
			err = verifyChunks(&w, &b)
		} else {
			err = w.check(b.Offset, b.Size, castagnoli, b.CRC)
		}
		if err != nil {
			return b.Offset, err
		}
	}
	return int64(id.Size), nil
}

// verifyChunks makes the checks of Block.appendChunks2, without holding a large chunk in memory.
func verifyChunks(w *window, b *Block) error {
	offset, end, next, sum := b.Offset, b.Offset+b.Size, b.First, uint32(0)
	var h chunkHead
	for offset < end {
		data, err := w.from(offset, maxHeadBytes)
		if err != nil {
			return err
		}
		if !b.binding.parseHead(data, &h) || !h.follows(offset, next) || h.size() > end-offset {
			return chunkMismatch(offset)
		}
		if err := w.check(offset+h.headBytes, h.dataBytes, crc32.IEEETable, h.dataCRC); err != nil {
			return err
		}
		if err := w.check(offset+h.headBytes+h.dataBytes, h.envelopeBytes, castagnoli, h.envelopeCRC); err != nil {
			return err
		}
		offset, next, sum = offset+h.size(), h.next(), h.fold(sum)
	}
	if next != b.Next || sum != b.CRC {
		return b.mismatch()
	}
	return nil
}

// ReadRaw fills p with a file's bytes at an offset, for a transfer to another node. The bytes are not verified, and the file may be known
// to be corrupt.
func (s *Store) ReadRaw(id ID, p []byte, offset int64) error {
	f, err := s.lookup(id)
	if err != nil {
		return err
	}
	if err := id.checkRange(offset, len(p)); err != nil {
		return err
	}
	if err := s.readAt(f, p, offset); err != nil {
		return s.failed(f, err)
	}
	return nil
}

// IsCorruptOrMissing reports whether err means that a file is corrupt or missing.
func IsCorruptOrMissing(err error) bool {
	return errors.Is(err, ErrCorrupt) || errors.Is(err, ErrMissing)
}
