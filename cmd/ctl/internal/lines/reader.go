// Package lines splits a user's text file into lines, for warrenctl publish. It holds one line in memory at a time.
package lines

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
)

// Reader returns the lines of a text, without line endings and byte order marks (BOMs). It skips blank lines. It converts UTF-16 with a BOM
// to UTF-8, and leaves the bytes of all other encodings as they are.
//
// A line ends with LF or CRLF. A lone CR ends a line only if the whole input has no LF.
type Reader struct {
	source   io.Reader
	in       *bufio.Reader // nil before the first read
	maxBytes int
	ending   byte
	line     int
	ended    bool
}

// ErrTooLong means that a line exceeds the Reader's limit.
var ErrTooLong = errors.New("the line is too long")

// NewReader returns a Reader for lines of up to maxBytes.
func NewReader(r io.Reader, maxBytes int) *Reader {
	return &Reader{source: r, maxBytes: maxBytes, ending: '\n'}
}

// Line returns the number of the line that Next read last. The first line is 1, and blank lines count.
func (r *Reader) Line() int { return r.line }

// Next returns the next line, which the caller may keep, or io.EOF. Other errors name their line.
func (r *Reader) Next() ([]byte, error) {
	for !r.ended {
		r.line++
		text, err := r.read()
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", r.line, err)
		}
		if len(bytes.Trim(text, " \t\r")) > 0 {
			return text, nil
		}
	}
	return nil, io.EOF
}

const utf8BOM = "\xef\xbb\xbf"

// read returns one line. After a read error it returns no text, because the line may be incomplete.
func (r *Reader) read() (text []byte, err error) {
	if r.in == nil {
		r.in, err = decode(r.source)
	}
	if err != nil {
		return nil, err
	}
	for more := true; more; more = err == bufio.ErrBufferFull && len(text) <= r.maxBytes+len(utf8BOM+"\r") {
		var part []byte
		part, err = r.in.ReadSlice(r.ending)
		text = append(text, part...)
	}
	switch {
	case err == io.EOF && r.line == 1 && r.ending == '\n' && bytes.IndexByte(text, '\r') >= 0:
		r.in, r.ending = bufio.NewReader(bytes.NewReader(text)), '\r'
		return r.read()
	case err == io.EOF:
		r.ended = true
	case err != nil && err != bufio.ErrBufferFull:
		return nil, err
	}
	text = bytes.TrimRight(bytes.TrimPrefix(text, []byte(utf8BOM)), "\r\n")
	switch {
	case err == bufio.ErrBufferFull || len(text) > r.maxBytes:
		return nil, fmt.Errorf("%w; the limit is %d MiB", ErrTooLong, r.maxBytes>>20)
	case bytes.IndexByte(text, 0) >= 0:
		return nil, errors.New("found a NUL byte, so the input is binary, UTF-32, or UTF-16 without a byte order mark; save it as UTF-8")
	}
	return text, nil
}
