package lineage

import (
	"encoding/binary"

	"github.com/warrenmq/warren/internal/varint"
)

// Holds lists the names of a moving queue's latest holds, oldest first. It is a string, so that it is comparable.
type Holds string

const (
	holdBytes = 8
	// MaxHolds limits the list. A group that is unavailable for more moves of the queue gets no proof, and its messages arrive twice.
	MaxHolds = 16
)

// Last returns the name of the latest hold, or 0.
func (h Holds) Last() uint64 {
	if h == "" {
		return 0
	}
	return binary.LittleEndian.Uint64([]byte(h[len(h)-holdBytes:]))
}

// Contains reports whether the list has the given name.
func (h Holds) Contains(name uint64) bool {
	for ; h != ""; h = h[:len(h)-holdBytes] {
		if h.Last() == name {
			return true
		}
	}
	return false
}

// With adds a hold that begins at a time in Unix nanoseconds.
func (h Holds) With(at int64) Holds {
	kept := h[max(len(h)-(MaxHolds-1)*holdBytes, 0):]
	return Holds(binary.LittleEndian.AppendUint64([]byte(kept), max(Floor(at), h.Last()+1)))
}

// Append encodes the list: count u8, and each name u64.
func (h Holds) Append(dst []byte) []byte { return append(append(dst, byte(len(h)/holdBytes)), h...) }

// ReadHolds decodes the output of Holds.Append.
func ReadHolds(r *varint.Reader) Holds { return Holds(readList(r, holdBytes, MaxHolds)) }
