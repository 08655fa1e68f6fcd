package archive

import "github.com/warrenmq/warren/broker/queue/internal/ident"

// CountsWholeMessages reports whether Bytes includes the properties and headers of the messages. Restored and old messages count with
// only their bodies. No record says so, but the file then exceeds Bytes by more than its own header, index and chunk headers.
func (f *File) CountsWholeMessages() bool {
	const fileHeader, chunkHeader, bytesPerIndexByte = 128, 34, 512 // upper bounds for usual files; see package streamfile
	return f.Size <= f.Bytes+fileHeader+chunkHeader*f.Runs+f.Size/bytesPerIndexByte
}

// Sizes divides the recorded size of a file among its messages, while they are read in order. A file may mix messages that were counted
// in different ways, so their own sizes need not add up to it.
type Sizes struct {
	file, left uint64
	fromStart  bool
}

// Next returns the size to record for the message with the given numbers and its own size, and the state after that message. The results
// never exceed the file's size, and add up to it if they cover the whole file.
func (s Sizes) Next(f *File, numbers ident.Range, own uint64) (size uint64, after Sizes) {
	if s.file != f.Number {
		s = Sizes{f.Number, f.Bytes, numbers.First == f.First}
	}
	if size = min(own, s.left); s.fromStart && numbers.Last == f.Last {
		size = s.left
	}
	s.left -= size
	return size, s
}
