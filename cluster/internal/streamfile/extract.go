package streamfile

import (
	"errors"
	"math"
	"slices"
	"sort"

	"github.com/warrenmq/warren/broker/queue"
)

// ErrNoMessages means that the intact blocks have no message in the requested ranges.
var ErrNoMessages = errors.New("the intact parts of the stream segment file have no message in the range")

// ExtractRanges writes one new file with the messages of the intact blocks that lie in the given ranges, which must be ascending and
// disjoint. The blocks are a result of Combine or IntactBlocks. The file begins and ends with a message, and all other sequence numbers
// are gaps in it. A sub-batch that is only partly in a range is left out.
//
// The file has the format of the original. Its content depends only on its messages, so another replica gets the same file from its own
// copy of the original, or of a file that the original was extracted from.
func (s *Store) ExtractRanges(id ID, intact []Block, ranges ...queue.Range) (segment queue.Segment, err error) {
	if len(intact) == 0 || len(ranges) == 0 {
		return segment, ErrNoMessages
	}
	d, err := s.Download(id)
	if err != nil {
		return segment, err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	w, err := s.Create(id.Group, id.Queue, id.First)
	if err != nil {
		return segment, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	if intact[0].chunked() {
		w.encoder = &chunkWriter{w: w, key: id.key()}
	}
	e := extraction{from: d, to: w}
	for _, r := range ranges {
		first := sort.Search(len(intact), func(i int) bool { return intact[i].Next > r.First })
		for i := first; i < len(intact) && intact[i].First <= r.Last; i++ {
			if err := e.copyBlock(&intact[i], r); err != nil {
				return segment, err
			}
		}
	}
	if w.next == w.segment.First {
		return segment, ErrNoMessages
	}
	segment, err = w.Finish()
	if intact[0].chunked() {
		segment.Bytes = e.bytes
	}
	return segment, err
}

// extraction copies messages from a download to a new file.
type extraction struct {
	from  *Download
	to    *Writer
	data  []byte
	bytes uint64 // size of the copied messages, as a stream counts it from level 5
}

func (e *extraction) copyBlock(b *Block, r queue.Range) error {
	e.data = slices.Grow(e.data[:0], int(b.Size))[:b.Size]
	if err := e.from.ReadAt(e.data, b.Offset); err != nil {
		return err
	}
	chunks, err := b.appendChunks(nil, e.data, r.First)
	if err == nil {
		_, err = toMessages(chunks, math.MaxInt, allocBlock)
	}
	for i := 0; i < len(chunks) && err == nil; i++ {
		err = e.copyChunk(&chunks[i], r)
	}
	return err
}

func (e *extraction) copyChunk(c *queue.StreamChunk, r queue.Range) error {
	part, end := *c, 0
	part.Count = 0
	var cursor queue.StreamCursor
	for cursor.Reset(c); cursor.Advance() && cursor.Rest().First-1 <= r.Last; {
		rest := cursor.Rest()
		if cursor.Seq < r.First {
			part.First, part.Data = rest.First, rest.Data
			continue
		}
		start := end
		part.Count, end = uint32(rest.First-part.First), len(part.Data)-len(rest.Data)
		if cursor.IsEntry {
			e.bytes += uint64(len(cursor.Body()))
		} else {
			e.bytes += uint64(end - start)
		}
	}
	if part.Count == 0 || cursor.Err() != nil {
		return cursor.Err()
	}
	part.Data = part.Data[:end]
	e.to.SkipTo(part.First)
	return e.to.Append(&part)
}
