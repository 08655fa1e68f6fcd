package streamfile

import (
	"errors"
	"hash/crc32"
	"io"
	"slices"
)

// windowBytes is the size of the reads that verify or scan a file.
const windowBytes = 256 << 10

// window buffers a pass over a file, so that each byte is read once.
type window struct {
	read ReadFunc
	pace Pace
	end  int64 // offset at which the pass ends

	buf []byte
	at  int64 // offset of buf
}

// from returns at least n bytes at an offset, or all bytes before the end. They are valid until the next call.
func (w *window) from(offset, n int64) ([]byte, error) {
	var kept []byte
	if offset >= w.at && offset-w.at < int64(len(w.buf)) {
		kept = w.buf[offset-w.at:]
	}
	if int64(len(kept)) >= min(n, w.end-offset) {
		return kept, nil
	}
	size := int(min(max(n, windowBytes), w.end-offset))
	buf := slices.Grow(w.buf[:0], size)[:size]
	copy(buf, kept)
	w.buf = buf[:0]
	if w.pace != nil {
		if err := w.pace(size - len(kept)); err != nil {
			return nil, err
		}
	}
	if err := w.read(buf[len(kept):], offset+int64(len(kept))); err != nil {
		return nil, err
	}
	w.buf, w.at = buf, offset
	return buf, nil
}

// check compares n bytes at an offset with their CRC. They must lie before the end.
func (w *window) check(offset, n int64, table *crc32.Table, want uint32) error {
	crc := uint32(0)
	for done := int64(0); done < n; {
		data, err := w.from(offset+done, 1)
		if err != nil {
			return err
		}
		data = data[:min(int64(len(data)), n-done)]
		crc, done = crc32.Update(crc, table, data), done+int64(len(data))
	}
	if crc != want {
		return corrupt("the %d bytes at offset %d do not match their checksum", n, offset)
	}
	return nil
}

// probeBytes is the size of the largest range that readOrZero gives up after three probes. It limits the number of failed reads for a copy
// on another node that has lost its end.
const probeBytes = 64 << 10

// readOrZero fills p with the readable bytes of a copy, and with zeros in place of the others. It fails only with errors other than damage.
func (read ReadFunc) readOrZero(p []byte, offset int64) error {
	err := read(p, offset)
	if !IsCorruptOrMissing(err) {
		return err
	}
	for _, at := range [...]int{0, len(p) / 2, len(p) - 1} {
		if len(p) <= 1 {
			break
		}
		err = read(p[at:at+1], offset+int64(at))
		if err != nil && !IsCorruptOrMissing(err) {
			return err
		}
		if at == 0 && errors.Is(err, io.EOF) {
			break
		}
		if err == nil || len(p) > probeBytes {
			half := len(p) / 2
			if err := read.readOrZero(p[:half], offset); err != nil {
				return err
			}
			return read.readOrZero(p[half:], offset+int64(half))
		}
	}
	clear(p)
	return nil
}
