package jsonl

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
)

// Reader reads messages from JSON Lines. It skips blank lines and UTF-8 byte order marks, and accepts CRLF line endings.
type Reader struct {
	lines *bufio.Scanner
	line  int
}

// NewReader returns a Reader for lines of up to MaxLineBytes.
func NewReader(r io.Reader) *Reader { return newReader(r, MaxLineBytes) }

func newReader(r io.Reader, maxLineBytes int) *Reader {
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, maxLineBytes+len("\r\n"))
	scanned := 0 // bytes of the current line that have no line feed; a pipe delivers a long line in many small reads
	lines.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		if !atEOF && bytes.IndexByte(data[scanned:], '\n') < 0 {
			scanned = len(data)
			return 0, nil, nil
		}
		scanned = 0
		return bufio.ScanLines(data, atEOF)
	})
	return &Reader{lines: lines}
}

// Line returns the number of the line that Next read last. The first line is 1.
func (r *Reader) Line() int { return r.line }

// Next returns the next message, or io.EOF. Other errors name their line.
func (r *Reader) Next() (Message, error) {
	for r.lines.Scan() {
		r.line++
		text := bytes.TrimSpace(bytes.TrimPrefix(r.lines.Bytes(), []byte("\xef\xbb\xbf")))
		if len(text) == 0 {
			continue
		}
		m, err := Decode(text)
		if err != nil {
			return Message{}, fmt.Errorf("line %d: %w", r.line, err)
		}
		return m, nil
	}
	err := r.lines.Err()
	switch {
	case err == nil:
		return Message{}, io.EOF
	case errors.Is(err, bufio.ErrTooLong):
		err = errTooLong
	}
	return Message{}, fmt.Errorf("line %d: %w", r.line+1, err)
}
