package peer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
)

const (
	maxRequestBytes   = maxMessageBytes // maximum total size of the chunks of one request
	maxRequestEntries = 1024            // the maximum that hashicorp/raft allows
)

var errMalformed = errors.New("malformed append request")

// appendChunk is an incoming RaftAppendChunk. To avoid a copy, its data stays in gRPC's buffers.
type appendChunk struct {
	data mem.BufferSlice
	more bool
}

// MarshalFrame is never called, because this type is only received.
func (c *appendChunk) MarshalFrame() mem.BufferSlice { return nil }

// UnmarshalFrame decodes the chunk, keeping a reference to its data instead of copying it.
func (c *appendChunk) UnmarshalFrame(data mem.BufferSlice) error {
	r := fieldReader{r: data.Reader()}
	defer r.r.Close()
	total := data.Len()
	for r.r.Remaining() > 0 {
		number, kind, err := r.tag()
		if err != nil {
			return err
		}
		switch {
		case number == 1 && kind == protowire.BytesType:
			size, err := r.length(r.r.Remaining())
			if err != nil {
				return err
			}
			c.data = window(data, total-r.r.Remaining(), size)
			r.r.Discard(size)
		case number == 2 && kind == protowire.VarintType:
			v, err := r.varint()
			if err != nil {
				return err
			}
			c.more = v != 0
		default:
			return fmt.Errorf("%w: invalid field %d in a chunk", errMalformed, number)
		}
	}
	return nil
}

// window returns data[from:from+size] as buffer references, without copying.
func window(data mem.BufferSlice, from, size int) mem.BufferSlice {
	part := make(mem.BufferSlice, 0, len(data))
	for _, b := range data {
		n := b.Len()
		if from >= n {
			from -= n
			continue
		}
		if size == 0 {
			break
		}
		k := min(n-from, size)
		part = append(part, b.Slice(from, from+k))
		from, size = 0, size-k
	}
	return part
}

// decodeAppend decodes a RaftAppendRequest. It copies each entry's payload once, into its own allocation, so that a payload retained by the
// log does not keep the others in memory.
func decodeAppend(data mem.BufferSlice) (*raft.AppendEntriesRequest, error) {
	return fieldReader{r: data.Reader()}.request()
}

// request reads a RaftAppendRequest, and closes the reader.
func (f fieldReader) request() (*raft.AppendEntriesRequest, error) {
	defer f.r.Close()
	req := &raft.AppendEntriesRequest{}
	for f.r.Remaining() > 0 {
		number, kind, err := f.tag()
		if err != nil {
			return nil, err
		}
		if number == 5 && kind == protowire.BytesType {
			if len(req.Entries) >= maxRequestEntries {
				return nil, fmt.Errorf("%w: more than %d entries", errMalformed, maxRequestEntries)
			}
			e, err := f.entry()
			if err != nil {
				return nil, err
			}
			req.Entries = append(req.Entries, e)
			continue
		}
		if kind != protowire.VarintType {
			return nil, fmt.Errorf("%w: invalid field %d", errMalformed, number)
		}
		v, err := f.varint()
		if err != nil {
			return nil, err
		}
		switch number {
		case 1:
			req.Term = v
		case 2:
			req.PrevLogEntry = v
		case 3:
			req.PrevLogTerm = v
		case 4:
			req.LeaderCommitIndex = v
		default:
			return nil, fmt.Errorf("%w: invalid field %d", errMalformed, number)
		}
	}
	return req, nil
}

// fieldReader reads protobuf fields from gRPC's buffers.
type fieldReader struct {
	r     *mem.Reader
	owned []byte // if not nil, the buffer that r reads; a large field refers to it instead of being copied
}

func (f fieldReader) varint() (uint64, error) {
	v, err := binary.ReadUvarint(f.r)
	if err != nil {
		return 0, errMalformed
	}
	return v, nil
}

func (f fieldReader) tag() (protowire.Number, protowire.Type, error) {
	v, err := f.varint()
	if err != nil {
		return 0, 0, err
	}
	number, kind := protowire.DecodeTag(v)
	if number < protowire.MinValidNumber {
		return 0, 0, errMalformed
	}
	return number, kind, nil
}

// length reads a length prefix and returns an error if it exceeds limit.
func (f fieldReader) length(limit int) (int, error) {
	v, err := f.varint()
	if err != nil {
		return 0, err
	}
	if v > uint64(limit) || v > uint64(f.r.Remaining()) {
		return 0, fmt.Errorf("%w: invalid length %d", errMalformed, v)
	}
	return int(v), nil
}

func (f fieldReader) bytes(limit int) ([]byte, error) {
	size, err := f.length(limit)
	if err != nil {
		return nil, err
	}
	if f.owned == nil || size <= requestBytes {
		return readOwned(f.r, size)
	}
	rest := f.owned[len(f.owned)-f.r.Remaining():]
	_, err = f.r.Discard(size)
	return rest[:size:size], err
}

// entry reads one RaftEntry.
func (f fieldReader) entry() (*raft.Log, error) {
	size, err := f.length(f.r.Remaining())
	if err != nil {
		return nil, err
	}
	end := f.r.Remaining() - size
	e := &raft.Log{}
	for f.r.Remaining() > end {
		if err := f.entryField(e, f.r.Remaining()-end); err != nil {
			return nil, err
		}
	}
	if f.r.Remaining() != end {
		return nil, errMalformed
	}
	return e, checkEntry(e)
}

func (f fieldReader) entryField(e *raft.Log, limit int) error {
	number, kind, err := f.tag()
	if err != nil {
		return err
	}
	switch {
	case number == 4 && kind == protowire.BytesType:
		e.Data, err = f.bytes(limit)
		return err
	case number == 5 && kind == protowire.BytesType:
		e.Extensions, err = f.bytes(limit)
		return err
	case number == 6 && kind == protowire.Fixed64Type:
		var b [8]byte
		if _, err := io.ReadFull(f.r, b[:]); err != nil {
			return errMalformed
		}
		e.AppendedAt = time.Unix(0, int64(binary.LittleEndian.Uint64(b[:]))).UTC()
		return nil
	case kind != protowire.VarintType || number > 3:
		return fmt.Errorf("%w: invalid field %d in an entry", errMalformed, number)
	}
	v, err := f.varint()
	if err != nil {
		return err
	}
	switch number {
	case 1:
		e.Index = v
	case 2:
		e.Term = v
	case 3:
		if v > uint64(raft.LogConfiguration) {
			return fmt.Errorf("%w: invalid entry type %d", errMalformed, v)
		}
		e.Type = raft.LogType(v)
	}
	return nil
}

// checkEntry rejects entries that would make hashicorp/raft panic.
func checkEntry(e *raft.Log) error {
	switch e.Type {
	case raft.LogCommand, raft.LogNoop, raft.LogBarrier:
		return nil
	case raft.LogConfiguration:
		return checkConfiguration(e.Data)
	default:
		return fmt.Errorf("%w: invalid entry type %v", errMalformed, e.Type)
	}
}

// checkConfiguration checks that b can be decoded. raft.DecodeConfiguration reports failure only by panicking.
func checkConfiguration(b []byte) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: configuration: %v", errMalformed, p)
		}
	}()
	raft.DecodeConfiguration(b)
	return nil
}
