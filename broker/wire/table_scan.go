package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/bits"
)

// Bounds of a field table.
const (
	TableDepthMax   = 32             // nesting depth of tables and arrays, including the outermost
	TableEntriesMax = 1024           // per table; in message headers, brokerHeaders do not count toward this limit
	ArrayEntriesMax = math.MaxUint16 // per array; a CC header may hold thousands of routing keys
)

var (
	errTableDepth   = fmt.Errorf("tables or arrays nested deeper than %d", TableDepthMax)
	errTableEntries = fmt.Errorf("more than %d entries in a table", TableEntriesMax)
	errArrayEntries = fmt.Errorf("more than %d entries in an array", ArrayEntriesMax)
	errTableCost    = errors.New("the table would take too much memory when decoded")
)

// scan validates encoded entries without decoding them. If counting is set, it also prepares for decoding: it estimates the memory use of
// the decoded values, and records the entry count of each table and array, in encoding order.
type scan struct {
	signing  bool // rewrite the type tag L to l; see SignLongs
	counting bool
	counts   []uint16
	cost     int // estimated memory of the decoded values, in bytes
}

// fixedSize returns the size of a fixed-width type. It returns 0 for variable-length, void and unknown types.
func fixedSize(kind byte) int {
	switch kind {
	case 't', 'b', 'B':
		return 1
	case 's', 'u':
		return 2
	case 'I', 'i', 'f':
		return 4
	case 'l', 'L', 'd', 'T':
		return 8
	case 'D':
		return 5
	}
	return 0
}

// table validates b as a sequence of table entries.
func (s *scan) table(b []byte, depth int) error {
	_, err := s.entries(b, depth, TableEntriesMax)
	return err
}

// entries validates b as a sequence of table entries and returns their number. It fails if that number exceeds the limit.
func (s *scan) entries(b []byte, depth, limit int) (n int, err error) {
	if depth > TableDepthMax {
		return 0, errTableDepth
	}
	slot := s.begin()
	for len(b) > 0 {
		n++
		if n > limit {
			return 0, errTableEntries
		}
		key := 1 + int(b[0])
		if key > len(b) {
			return 0, errShort
		}
		size, err := s.value(b[key:], depth)
		if err != nil {
			return 0, err
		}
		b = b[key+size:]
	}
	s.finish(slot, n, mapCost(n))
	return n, nil
}

// array validates b as a sequence of array values.
func (s *scan) array(b []byte, depth int) error {
	if depth > TableDepthMax {
		return errTableDepth
	}
	slot := s.begin()
	n := 0
	for len(b) > 0 {
		n++
		if n > ArrayEntriesMax {
			return errArrayEntries
		}
		size, err := s.value(b, depth)
		if err != nil {
			return err
		}
		b = b[size:]
	}
	s.finish(slot, n, arrayCost(n))
	return nil
}

// value validates the first value in b and returns its size, including the type tag and length prefix.
func (s *scan) value(b []byte, depth int) (int, error) {
	if len(b) == 0 {
		return 0, errShort
	}
	kind := b[0]
	size := fixedSize(kind)
	if size > 0 {
		if 1+size > len(b) {
			return 0, errShort
		}
		s.cost += boxCost
		if s.signing && kind == 'L' {
			b[0] = 'l'
		}
		return 1 + size, nil
	}
	if kind == 'V' {
		return 1, nil
	}
	content, err := longContent(b[1:])
	if err != nil {
		return 0, err
	}
	switch kind {
	case 'S':
		s.cost += boxCost
	case 'x':
		s.cost += boxCost + 8 + len(content)*5/4 // add 25% because the allocator rounds sizes up
	case 'F':
		err = s.table(content, depth+1)
	case 'A':
		err = s.array(content, depth+1)
	default:
		err = fmt.Errorf("unknown type %q in a table", kind)
	}
	return 5 + len(content), err
}

// longContent returns the content of a value with a 4-byte length prefix.
func longContent(b []byte) ([]byte, error) {
	if len(b) < 4 {
		return nil, errShort
	}
	size := uint64(binary.BigEndian.Uint32(b))
	if size > uint64(len(b)-4) {
		return nil, errShort
	}
	return b[4 : 4+size], nil
}

func (s *scan) begin() int {
	if s.counting {
		s.counts = append(s.counts, 0)
	}
	return len(s.counts) - 1
}

func (s *scan) finish(slot, entries, cost int) {
	if s.counting {
		s.counts[slot] = uint16(entries)
		s.cost += cost
	}
}

// boxCost is the memory cost of storing a value in an interface, in bytes, rounded up.
const boxCost = 24

// mapCost leaves out the allocator's rounding, which adds up to a fifth. It must not grow, because tables that earlier releases have
// accepted and stored would then be rejected.
func mapCost(entries int) int {
	const group = 8 // slots per Go map group; a slot has a 16-byte key and a 16-byte value
	switch {
	case entries == 0:
		return 48
	case entries <= group:
		return 48 + 288
	}
	slots := 1 << bits.Len(uint(entries*8/7))
	return 256 + slots*34
}

func arrayCost(entries int) int { return boxCost + entries*16*9/8 }
