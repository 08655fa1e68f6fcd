// Package tail keeps the most recent lines of a log in one contiguous buffer. If each line were
// allocated separately among short-lived garbage, the lines would pin megabytes of nearly empty pages.
package tail

import "bytes"

// Lines are some lines, the newest ones of many if the others are forgotten. They are ready
// for use, by one goroutine at a time.
type Lines struct {
	text  []byte // each ends in a line feed
	first int    // where the oldest begins
	n     int
}

// Add takes a line, which has no line feed.
func (l *Lines) Add(line []byte) {
	l.text = append(append(l.text, line...), '\n')
	l.n++
}

// Forget drops the oldest line, which there must be.
func (l *Lines) Forget() {
	l.first += bytes.IndexByte(l.text[l.first:], '\n') + 1
	l.n--
	if l.first > l.Bytes() { // more is forgotten than kept
		l.text = l.text[:copy(l.text, l.text[l.first:])]
		l.first = 0
	}
}

// Len is how many there are, and Bytes how long they are.
func (l *Lines) Len() int   { return l.n }
func (l *Lines) Bytes() int { return len(l.text) - l.first }

// Newest returns the newest lines, at most so many, the oldest first. They are good until
// the next call of Add or Forget.
func (l *Lines) Newest(most int) [][]byte {
	lines := make([][]byte, min(l.n, most))
	end := len(l.text)
	for i := len(lines) - 1; i >= 0; i-- {
		end-- // the line feed
		from := l.first + bytes.LastIndexByte(l.text[l.first:end], '\n') + 1
		lines[i] = l.text[from:end]
		end = from
	}
	return lines
}
