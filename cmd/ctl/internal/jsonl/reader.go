package jsonl

import (
	"fmt"
	"io"

	"github.com/warrenmq/warren/cmd/ctl/internal/lines"
)

// Reader reads messages from JSON Lines. Package lines describes the encodings and line endings that it accepts.
type Reader struct{ lines *lines.Reader }

// NewReader returns a Reader for lines of up to MaxLineBytes.
func NewReader(r io.Reader) *Reader { return &Reader{lines.NewReader(r, MaxLineBytes)} }

// Line returns the number of the line that Next read last. The first line is 1.
func (r *Reader) Line() int { return r.lines.Line() }

// Next returns the next message, or io.EOF. Other errors name their line.
func (r *Reader) Next() (Message, error) {
	text, err := r.lines.Next()
	if err != nil {
		return Message{}, err
	}
	m, err := Decode(text)
	if err != nil {
		return Message{}, fmt.Errorf("line %d: %w", r.Line(), err)
	}
	return m, nil
}
