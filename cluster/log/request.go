package log

import (
	"fmt"

	"github.com/hashicorp/raft"
)

const (
	// directBytes is the body size from which a body is written straight from the caller's memory. A smaller body is copied next to its
	// record head, because the copy is cheaper than an extra buffer in the vectored write.
	directBytes = 4 << 10
	// keptBytes is the maximum buffer size retained when a request is recycled.
	keptBytes = 1 << 20
	keptMax   = 64 // maximum number of recycled requests
)

type requestKind uint8

const (
	requestAppend requestKind = iota
	requestDelete
	requestDrop
	requestIngest
)

// request is an operation for the writer. The caller encodes the records and computes the body checksums. The writer adds the synced offset
// and the checksum to each record head, and writes the records.
type request struct {
	kind     requestKind
	group    *Group
	min, max uint64 // the range to delete
	urgent   bool   // whether the entries may use the disk reserve

	logs      []*raft.Log
	frames    []frame // one per entry
	buf       []byte  // heads, extensions, small bodies and padding
	bytes     int64   // total size of the records
	checksums []byte  // scratch space for one entry's record of block checksums
	done      chan error
}

// frame locates one record in request.buf. A large body is not copied into buf, so the record is written in three pieces: buf[head:cut],
// the body in frame.direct, and the padding that starts at buf[cut]. A record with block checksums may follow at buf[checksums].
type frame struct {
	head, cut  int
	checksums  int // 0 if the entry has none
	direct     []byte
	bytes      int64  // including the block checksums
	entryBytes int64  // excluding them; the footer counts this size, so that any release can rebuild it from the records
	offset     uint32 // offset in the segment, set by the writer
}

// request returns an empty request.
func (l *Log) request(g *Group) *request {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := len(l.free)
	if n == 0 {
		return &request{group: g, done: make(chan error, 1)}
	}
	r := l.free[n-1]
	l.free[n-1] = nil
	l.free = l.free[:n-1]
	r.group = g
	return r
}

func (l *Log) recycle(r *request) {
	clear(r.frames)
	if cap(r.buf) > keptBytes {
		r.buf, r.checksums = nil, nil
	}
	*r = request{frames: r.frames[:0], buf: r.buf[:0], checksums: r.checksums, done: r.done}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.free) < keptMax {
		l.free = append(l.free, r)
	}
}

var padding [blockBytes]byte

// encode encodes the given entries as records. The entries must be either consecutive Raft entries or ingested bodies.
func (r *request) encode(kind requestKind, logs []*raft.Log) error {
	r.kind, r.logs = kind, logs
	for i, e := range logs {
		if e.Index == 0 || (kind == requestAppend && e.Index != logs[0].Index+uint64(i)) {
			return fmt.Errorf("unexpected entry %d in a batch that starts at entry %d: %w", e.Index, logs[0].Index, ErrOrder)
		}
		if len(e.Data) > maxBodyBytes || len(e.Extensions) > maxBodyBytes-len(e.Data) {
			return fmt.Errorf("entry %d has %d bytes, which exceeds the limit of %d", e.Index, len(e.Data)+len(e.Extensions), maxBodyBytes)
		}
		var h head
		h, r.checksums = encodeEntry(r.checksums[:0], r.group.id, e)
		if kind == requestIngest {
			h.kind = kindIngested
		}
		f := frame{head: len(r.buf), bytes: h.size() + int64(len(r.checksums)), entryBytes: h.size()}
		r.bytes += f.bytes
		if r.bytes > maxRequestBytes {
			return fmt.Errorf("entries up to index %d exceed the limit of %d bytes per append", e.Index, maxRequestBytes)
		}
		var b [headBytes]byte
		h.put(b[:])
		r.buf = append(append(r.buf, b[:]...), e.Extensions...)
		if len(e.Data) >= directBytes {
			f.direct = e.Data
		} else {
			r.buf = append(r.buf, e.Data...)
		}
		f.cut = len(r.buf)
		r.buf = append(r.buf, padding[:h.size()-headBytes-int64(h.bodyBytes)]...)
		if len(r.checksums) > 0 {
			f.checksums = len(r.buf)
			r.buf = append(r.buf, r.checksums...)
		}
		r.frames = append(r.frames, f)
	}
	return nil
}
