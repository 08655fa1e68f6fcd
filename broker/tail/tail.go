// Package tail is an in-memory buffer for the most recent lines of a text log. It holds no messages, and is unrelated to tailing a queue.
//
// The buffer is contiguous. Separately allocated lines would be scattered over the heap, and would keep megabytes of otherwise empty pages
// from being freed.
package tail

import "bytes"

// Lines is a FIFO buffer of text lines. The zero value is ready to use. It is not safe for concurrent use.
type Lines struct {
	text  []byte // each line ends in a line feed
	first int    // offset of the oldest line
	n     int
}

// Add appends a line, which must not contain a line feed.
func (l *Lines) Add(line []byte) {
	l.text = append(append(l.text, line...), '\n')
	l.n++
}

// Forget drops the oldest line. The buffer must not be empty.
func (l *Lines) Forget() {
	l.first += bytes.IndexByte(l.text[l.first:], '\n') + 1
	l.n--
	if l.first > l.Bytes() { // compact once over half the buffer is unused
		l.text = l.text[:copy(l.text, l.text[l.first:])]
		l.first = 0
	}
}

// Len returns the number of lines. Bytes returns their total size.
func (l *Lines) Len() int   { return l.n }
func (l *Lines) Bytes() int { return len(l.text) - l.first }

// Newest returns the most recent lines, oldest first, up to the given limit. The lines are valid until the next Add or Forget.
func (l *Lines) Newest(most int) [][]byte {
	lines := make([][]byte, min(l.n, most))
	end := len(l.text)
	for i := len(lines) - 1; i >= 0; i-- {
		end-- // skip the line feed
		from := l.first + bytes.LastIndexByte(l.text[l.first:end], '\n') + 1
		lines[i] = l.text[from:end]
		end = from
	}
	return lines
}
