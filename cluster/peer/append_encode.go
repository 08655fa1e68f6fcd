package peer

import (
	"encoding/binary"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
)

const (
	chunkBytes   = 1 << 20 // maximum number of request bytes per gRPC message
	requestBytes = 4 << 20 // maximum entry data per request; a single entry may exceed it
	inlineBytes  = 1 << 10 // payloads up to this size are copied next to their headers
	headBytes    = 96      // maximum encoded size of an entry, excluding its payload
)

// splitAppend splits a request that exceeds requestBytes into consecutive parts. The request succeeds if its last part
// does.
func splitAppend(r *raft.AppendEntriesRequest) []*raft.AppendEntriesRequest {
	parts := []*raft.AppendEntriesRequest{r}
	size, first := 0, 0
	for i, e := range r.Entries {
		if size > 0 && size+dataSize(e) > requestBytes {
			last := parts[len(parts)-1]
			next := *last
			last = new(*last)
			last.Entries = r.Entries[first:i]
			parts[len(parts)-1] = last
			next.Entries = r.Entries[i:]
			next.PrevLogEntry, next.PrevLogTerm = r.Entries[i-1].Index, r.Entries[i-1].Term
			parts = append(parts, &next)
			size, first = 0, i
		}
		size += dataSize(e)
	}
	return parts
}

// appendFrame is an outgoing RaftAppendChunk whose data is a list of buffers.
type appendFrame struct {
	pieces mem.BufferSlice
	bytes  int
	more   bool
}

// MarshalFrame returns the chunk's protobuf field headers followed by its data buffers, which are not copied.
func (f *appendFrame) MarshalFrame() mem.BufferSlice {
	head := make([]byte, 0, 16)
	if f.more {
		head = protowire.AppendTag(head, 2, protowire.VarintType)
		head = append(head, 1)
	}
	head = protowire.AppendTag(head, 1, protowire.BytesType)
	head = protowire.AppendVarint(head, uint64(f.bytes))
	return append(mem.BufferSlice{mem.SliceBuffer(head)}, f.pieces...)
}

// UnmarshalFrame is never called, because this type is only sent.
func (f *appendFrame) UnmarshalFrame(mem.BufferSlice) error { return errMalformed }

// encodeAppend encodes r as a RaftAppendRequest, split into chunks. The frames point to the entries' payloads instead of copying them. This
// is safe because payloads are immutable.
func encodeAppend(r *raft.AppendEntriesRequest) []*appendFrame {
	size := headBytes
	for _, e := range r.Entries {
		size += headBytes + len(e.Extensions)
		if len(e.Data) <= inlineBytes {
			size += len(e.Data)
		}
	}
	w := frameWriter{arena: make([]byte, 0, size)}
	w.field(1, r.Term)
	w.field(2, r.PrevLogEntry)
	w.field(3, r.PrevLogTerm)
	w.field(4, r.LeaderCommitIndex)
	for _, e := range r.Entries {
		w.entry(e)
	}
	return w.finish()
}

// frameWriter encodes an append request as gRPC messages. It copies small fields into one buffer (arena), and references large payloads.
type frameWriter struct {
	arena  []byte
	from   int // offset of the first arena byte not yet added to a frame
	frames []*appendFrame
}

func (w *frameWriter) field(number protowire.Number, v uint64) {
	if v != 0 {
		w.arena = protowire.AppendTag(w.arena, number, protowire.VarintType)
		w.arena = protowire.AppendVarint(w.arena, v)
	}
}

func (w *frameWriter) entry(e *raft.Log) {
	size := entrySize(e)
	w.arena = protowire.AppendTag(w.arena, 5, protowire.BytesType)
	w.arena = protowire.AppendVarint(w.arena, uint64(size))
	w.field(1, e.Index)
	w.field(2, e.Term)
	w.field(3, uint64(e.Type))
	if len(e.Extensions) > 0 {
		w.arena = protowire.AppendTag(w.arena, 5, protowire.BytesType)
		w.arena = protowire.AppendBytes(w.arena, e.Extensions)
	}
	if !e.AppendedAt.IsZero() {
		w.arena = protowire.AppendTag(w.arena, 6, protowire.Fixed64Type)
		w.arena = binary.LittleEndian.AppendUint64(w.arena, uint64(e.AppendedAt.UnixNano()))
	}
	if len(e.Data) == 0 {
		return
	}
	w.arena = protowire.AppendTag(w.arena, 4, protowire.BytesType)
	w.arena = protowire.AppendVarint(w.arena, uint64(len(e.Data)))
	if len(e.Data) <= inlineBytes {
		w.arena = append(w.arena, e.Data...)
		return
	}
	w.flush()
	w.add(e.Data)
}

func entrySize(e *raft.Log) int {
	size := fieldSize(e.Index) + fieldSize(e.Term) + fieldSize(uint64(e.Type))
	if len(e.Extensions) > 0 {
		size += 1 + protowire.SizeBytes(len(e.Extensions))
	}
	if !e.AppendedAt.IsZero() {
		size += 1 + 8
	}
	if len(e.Data) > 0 {
		size += 1 + protowire.SizeBytes(len(e.Data))
	}
	return size
}

func fieldSize(v uint64) int {
	if v == 0 {
		return 0
	}
	return 1 + protowire.SizeVarint(v)
}

// flush adds the small fields that were buffered since the last flush to the outgoing frames.
func (w *frameWriter) flush() {
	w.add(w.arena[w.from:])
	w.from = len(w.arena)
}

func (w *frameWriter) add(b []byte) {
	for len(b) > 0 {
		n := len(w.frames)
		if n == 0 || w.frames[n-1].bytes == chunkBytes {
			if n > 0 {
				w.frames[n-1].more = true
			}
			w.frames = append(w.frames, &appendFrame{})
			n++
		}
		f := w.frames[n-1]
		k := min(len(b), chunkBytes-f.bytes)
		f.pieces = append(f.pieces, mem.SliceBuffer(b[:k:k]))
		f.bytes += k
		b = b[k:]
	}
}

func (w *frameWriter) finish() []*appendFrame {
	w.flush()
	if len(w.frames) == 0 {
		w.frames = append(w.frames, &appendFrame{})
	}
	return w.frames
}
