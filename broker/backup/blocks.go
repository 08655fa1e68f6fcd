package backup

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"slices"
	"strings"
)

const (
	magic            = "WARRENBK"
	preambleBytes    = len(magic) + 4 + 4 // magic, version, checksum
	blockHeaderBytes = 8 + 4 + 4 + 4      // offset, length, data checksum, header checksum
	maxBlockBytes    = 1 << 20
	// blockBytes is the Writer's block size, small enough to stay in the CPU cache between copying and checksumming.
	blockBytes = 256 << 10
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	le         = binary.LittleEndian
)

func appendChecksum(b []byte) []byte { return le.AppendUint32(b, crc32.Checksum(b, castagnoli)) }

// checksumMatches reports whether the checksum at the end of b matches the preceding bytes.
func checksumMatches(b []byte) bool {
	return crc32.Checksum(b[:len(b)-4], castagnoli) == le.Uint32(b[len(b)-4:])
}

// blockWriter splits a stream of bytes into blocks. After an error it writes nothing more.
type blockWriter struct {
	w      io.Writer
	block  []byte // the current block: space for the header, followed by the data
	offset int64  // bytes written
	sum    uint32 // checksum of the data in all earlier blocks
	err    error
}

func newBlockWriter(w io.Writer, version uint32) *blockWriter {
	b := &blockWriter{w: w, block: make([]byte, blockHeaderBytes, blockHeaderBytes+blockBytes)}
	b.emit(appendChecksum(le.AppendUint32([]byte(magic), version)))
	return b
}

func (b *blockWriter) emit(p []byte) {
	if b.err == nil {
		_, b.err = b.w.Write(p)
		b.offset += int64(len(p))
	}
}

func (b *blockWriter) write(p []byte) {
	for len(p) > 0 && b.err == nil {
		n := min(len(p), cap(b.block)-len(b.block))
		b.block, p = append(b.block, p[:n]...), p[n:]
		if len(b.block) == cap(b.block) {
			b.flush()
		}
	}
}

func (b *blockWriter) flush() {
	data := b.block[blockHeaderBytes:]
	if len(data) == 0 {
		return
	}
	b.sum = crc32.Update(b.sum, castagnoli, data)
	header := le.AppendUint64(b.block[:0], uint64(b.offset))
	appendChecksum(le.AppendUint32(le.AppendUint32(header, uint32(len(data))), b.sum))
	b.emit(b.block)
	b.block = b.block[:blockHeaderBytes]
}

// blockReader reads a backup's blocks as one byte stream. It verifies each block's checksums before returning its data.
type blockReader struct {
	r      io.Reader
	offset int64  // bytes read
	sum    uint32 // checksum of the data in all blocks so far
	block  []byte
	data   []byte // the unread part of block
	joined []byte // holds a value that spans blocks

	version uint32
}

// formatHint recognizes file types that are often mistaken for a backup, and returns advice for the user.
func formatHint(start string) string {
	switch {
	case strings.HasPrefix(start, "\x1f\x8b"):
		return "; decompress it with gunzip first"
	case strings.HasPrefix(start, "\x28\xb5\x2f\xfd"):
		return "; decompress it with unzstd first"
	case strings.HasPrefix(start, "{"):
		return "; for a JSON file of definitions, use import_definitions"
	}
	return ""
}

func newBlockReader(r io.Reader) (*blockReader, error) {
	b := &blockReader{r: r}
	var p [preambleBytes]byte
	err := b.fill(p[:], "inside the preamble")
	switch start := string(p[:min(int(b.offset), len(magic))]); {
	case !strings.HasPrefix(magic, start):
		return nil, errorAt(ErrNotBackup, 0, "it starts with %q instead of %q%s", start, magic, formatHint(start))
	case err != nil:
		return nil, err
	case !checksumMatches(p[:]):
		return nil, errorAt(ErrCorrupt, 0, "checksum mismatch in the preamble")
	}
	b.version = le.Uint32(p[len(magic):])
	if b.version < Version || b.version > Version2 {
		return nil, errorAt(ErrVersion, int64(len(magic)),
			"it has version %d, but this release reads versions %d to %d; use a newer release", b.version, Version, Version2)
	}
	return b, nil
}

// fill reads exactly len(p) bytes. The "where" argument describes the position in a truncation error.
func (b *blockReader) fill(p []byte, where string) error {
	n, err := io.ReadFull(b.r, p)
	b.offset += int64(n)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return errorAt(ErrTruncated, b.offset, "the data ends %s", where)
	}
	return errorAt(err, b.offset, "cannot read the backup")
}

func (b *blockReader) nextBlock() error {
	at := b.offset
	var h [blockHeaderBytes]byte
	if err := b.fill(h[:], "before the trailer"); err != nil {
		return err
	}
	offset, length, sum := le.Uint64(h[:]), le.Uint32(h[8:]), le.Uint32(h[12:])
	switch {
	case !checksumMatches(h[:]):
		return errorAt(ErrCorrupt, at, "checksum mismatch in a block header")
	case offset > uint64(at):
		return errorAt(ErrCorrupt, at, "a block is missing or out of order; found the block that belongs at byte %d", offset)
	case offset < uint64(at):
		return errorAt(ErrCorrupt, at, "a block is repeated or out of order; found the block that belongs at byte %d", offset)
	case length == 0 || length > maxBlockBytes:
		return errorAt(ErrCorrupt, at, "block length %d is not between 1 and %d", length, maxBlockBytes)
	}
	b.block = slices.Grow(b.block[:0], int(length))[:length]
	if err := b.fill(b.block, "inside a block"); err != nil {
		return err
	}
	b.sum = crc32.Update(b.sum, castagnoli, b.block)
	if b.sum != sum {
		return errorAt(ErrCorrupt, at, "checksum mismatch in a block of %d bytes", length)
	}
	b.data = b.block
	return nil
}

// position returns the file offset of the next byte of data.
func (b *blockReader) position() int64 {
	if len(b.data) == 0 {
		return b.offset + blockHeaderBytes
	}
	return b.offset - int64(len(b.data))
}

// take returns the next n bytes, which are valid until the next call. It allocates only as data arrives, so
// a bogus length cannot cause a large allocation.
func (b *blockReader) take(n int) (p []byte, err error) {
	if n <= len(b.data) {
		p, b.data = b.data[:n], b.data[n:]
		return p, nil
	}
	if cap(b.joined) > 4*max(n, maxBlockBytes) {
		b.joined = nil
	}
	for p = b.joined[:0]; len(p) < n; {
		if len(b.data) == 0 {
			if err := b.nextBlock(); err != nil {
				return nil, err
			}
		}
		part := min(n-len(p), len(b.data))
		if len(p)+part > cap(p) {
			p = append(make([]byte, 0, min(n, 4*(len(p)+part))), p...)
		}
		p, b.data = append(p, b.data[:part]...), b.data[part:]
	}
	b.joined = p
	return p, nil
}

// end verifies that the input has no more data.
func (b *blockReader) end() error {
	at := b.offset - int64(len(b.data))
	if len(b.data) == 0 {
		if err := b.fill(make([]byte, 1), ""); errors.Is(err, ErrTruncated) {
			return nil
		} else if err != nil {
			return err
		}
	}
	return errorAt(ErrCorrupt, at, "unexpected data after the trailer")
}
