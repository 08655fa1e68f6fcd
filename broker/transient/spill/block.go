package spill

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"sort"

	"github.com/warrenmq/warren/broker/queue"
)

// blockBytes limits the size of a block. A block with a single message may be larger.
const blockBytes = 64 << 10

// slotBytes is the size of one message's slot in a block's directory: log index (8 bytes), ordinal (4) and end offset (4).
const slotBytes = 16

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// block is the unit of disk reads. On disk, a block consists of its messages followed by a directory with one slot per
// message.
type block struct {
	first    queue.Ref
	offset   int64
	size     uint32
	count    uint32
	checksum uint32
}

// find looks up a message in the block. The data argument is the block's content.
func (b *block) find(data []byte, ref queue.Ref) (message []byte, found bool) {
	directory := data[len(data)-int(b.count)*slotBytes:]
	i, found := sort.Find(int(b.count), func(i int) int {
		slot := directory[i*slotBytes:]
		return compare(ref, queue.Ref{Index: binary.LittleEndian.Uint64(slot), Ordinal: binary.LittleEndian.Uint32(slot[8:])})
	})
	if !found {
		return nil, false
	}
	end := func(i int) uint32 {
		if i < 0 {
			return 0
		}
		return binary.LittleEndian.Uint32(directory[i*slotBytes+12:])
	}
	return data[end(i-1):end(i):end(i)], true
}

// Add adds a message to the file being written. It does not keep the slice.
type Add func(ref queue.Ref, message []byte) error

// write creates a file from the messages added by the fill callback. It returns nil if there are no messages.
func (s *Store) write(fill func(Add) error) (*file, error) {
	s.created++
	name := fmt.Sprintf("%016x%s", s.created, Extension)
	out, err := s.disk.Create(name)
	if err != nil {
		return nil, err
	}
	w := writer{out: out, file: &file{name: name}}
	if err = fill(w.add); err == nil {
		err = w.flush(w.messages)
	}
	if err = errors.Join(err, out.Close()); err != nil || w.file.size == 0 {
		return nil, errors.Join(err, s.disk.Remove(name))
	}
	return w.file, nil
}

// writer groups messages into blocks.
type writer struct {
	out  io.Writer
	file *file

	// The following fields hold the block that has not been written yet.
	first     queue.Ref
	messages  []byte
	directory []byte
}

func (w *writer) add(ref queue.Ref, message []byte) error {
	if len(w.messages)+len(w.directory)+len(message)+slotBytes > blockBytes {
		if err := w.flush(w.messages); err != nil {
			return err
		}
	}
	if len(w.directory) == 0 {
		w.first = ref
	}
	w.file.last = ref.Index
	w.directory = binary.LittleEndian.AppendUint64(w.directory, ref.Index)
	w.directory = binary.LittleEndian.AppendUint32(w.directory, ref.Ordinal)
	w.directory = binary.LittleEndian.AppendUint32(w.directory, uint32(len(w.messages)+len(message)))
	if len(message) >= blockBytes {
		return w.flush(message) // a large message gets its own block and is not copied
	}
	w.messages = append(w.messages, message...)
	return nil
}

// flush writes the open block's messages and directory. It does nothing if no block is open.
func (w *writer) flush(messages []byte) error {
	if len(w.directory) == 0 {
		return nil
	}
	b := block{first: w.first, offset: w.file.size, count: uint32(len(w.directory) / slotBytes)}
	for _, part := range [][]byte{messages, w.directory} {
		if _, err := w.out.Write(part); err != nil {
			return err
		}
		b.size += uint32(len(part))
		b.checksum = crc32.Update(b.checksum, castagnoli, part)
	}
	w.file.blocks = append(w.file.blocks, b)
	w.file.first = w.file.blocks[0].first.Index
	w.file.size += int64(b.size)
	w.messages, w.directory = w.messages[:0], w.directory[:0]
	return nil
}
