package wire

import (
	"encoding/binary"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"time"
)

// Table is a field table. The type tags on the wire map to these Go types:
//
//	t bool      b int8     B uint8    s int16   u uint16    I int32   i uint32
//	l int64     L int64    f float32  d float64 D Decimal   T time.Time, UTC
//	S string    A []any    F Table    V nil     x []byte
//
// The encoder always uses the tag 'l' for int64. For a duplicate key, the first value wins, as in RabbitMQ.
type Table = map[string]any

// Decimal is Value / 10^Scale.
type Decimal struct {
	Scale uint8
	Value int32
}

// ParseTable decodes a length-prefixed table, which must fill b exactly.
func ParseTable(b []byte) (Table, error) {
	content, err := longContent(b)
	if err != nil {
		return nil, err
	}
	if 4+len(content) != len(b) {
		return nil, errTrailing
	}
	return parseEntries(content)
}

// parseEntries decodes a table's entries. It validates them and estimates their memory use before it builds any value.
func parseEntries(b []byte) (Table, error) {
	s := scan{counting: true}
	if err := s.table(b, 1); err != nil {
		return nil, err
	}
	return s.build(b, tableSlack)
}

// build decodes the table entries in b. s must already have scanned b in counting mode, which validates and sizes the entries.
func (s *scan) build(b []byte, slack int) (Table, error) {
	if err := s.checkCost(len(b), slack); err != nil {
		return nil, err
	}
	build := builder{s: string(b), counts: s.counts}
	return build.table(len(b)), nil
}

// checkCost rejects values whose decoded size far exceeds their encoded size. For example, a nested table can take a few bytes on the wire
// but about 300 bytes as a Go map.
func (s *scan) checkCost(size, slack int) error {
	if s.cost+len(s.counts)*12+size > 4*size+slack {
		return errTableCost
	}
	return nil
}

// LookupTable decodes the value of one key in a validated, length-prefixed table, such as PropertyView.Headers.
func LookupTable(b []byte, key string) (any, bool) {
	for name, value := range Entries(b) {
		if string(name) == key {
			return parseValue(value, int(binary.BigEndian.Uint32(b)))
		}
	}
	return nil, false
}

// parseValue decodes one table value. The last argument is the enclosing table's encoded size, which determines the memory limit.
func parseValue(b []byte, whole int) (any, bool) {
	s := scan{counting: true}
	if _, err := s.value(b, 1); err != nil || s.checkCost(whole, acceptedSlack) != nil {
		return nil, false
	}
	build := builder{s: string(b), counts: s.counts}
	return build.value(), true
}

// builder decodes entries already validated by a scan. It copies the encoded table once, into s. All decoded keys and strings are
// substrings of s, so their bytes need no further allocation.
type builder struct {
	s      string
	pos    int
	counts []uint16
}

func (p *builder) table(size int) Table {
	end := p.pos + size
	t := make(Table, p.entries())
	for p.pos < end {
		key := p.take(int(p.take(1)[0]))
		value := p.value()
		if _, twice := t[key]; !twice {
			t[key] = value
		}
	}
	return t
}

func (p *builder) array(size int) []any {
	end := p.pos + size
	a := make([]any, 0, p.entries())
	for p.pos < end {
		a = append(a, p.value())
	}
	return a
}

func (p *builder) value() any {
	kind := p.take(1)[0]
	switch kind {
	case 't':
		return p.uint(1) != 0
	case 'b':
		return int8(p.uint(1))
	case 'B':
		return uint8(p.uint(1))
	case 's':
		return int16(p.uint(2))
	case 'u':
		return uint16(p.uint(2))
	case 'I':
		return int32(p.uint(4))
	case 'i':
		return uint32(p.uint(4))
	case 'l', 'L':
		return int64(p.uint(8))
	case 'f':
		return math.Float32frombits(uint32(p.uint(4)))
	case 'd':
		return math.Float64frombits(p.uint(8))
	case 'D':
		return Decimal{Scale: uint8(p.uint(1)), Value: int32(p.uint(4))}
	case 'T':
		return time.Unix(int64(p.uint(8)), 0).UTC()
	case 'V':
		return nil
	}
	size := int(p.uint(4))
	switch kind {
	case 'F':
		return p.table(size)
	case 'A':
		return p.array(size)
	case 'x':
		return []byte(p.take(size))
	default: // type S; scan has rejected unknown types
		return p.take(size)
	}
}

func (p *builder) take(n int) string {
	s := p.s[p.pos : p.pos+n]
	p.pos += n
	return s
}

func (p *builder) uint(size int) uint64 {
	var b [8]byte
	copy(b[8-size:], p.take(size))
	return binary.BigEndian.Uint64(b[:])
}

func (p *builder) entries() int {
	n := p.counts[0]
	p.counts = p.counts[1:]
	return int(n)
}

// AppendTable appends a length-prefixed table. It sorts the keys, so that equal tables have equal encodings. It returns nil and an error
// for an unsupported Go type (see Table), a key over 255 bytes, excessive nesting or too many entries.
func AppendTable(dst []byte, t Table) ([]byte, error) { return appendEntries(dst, t, 1) }

func appendEntries(dst []byte, t Table, depth int) ([]byte, error) {
	if err := checkTable(len(t), depth); err != nil {
		return nil, err
	}
	return appendSorted(dst, t, depth)
}

// appendSorted appends a table with its keys sorted. It does not enforce the limit on the number of entries.
func appendSorted(dst []byte, t Table, depth int) ([]byte, error) {
	start := len(dst)
	dst = append(dst, 0, 0, 0, 0)
	for _, key := range slices.Sorted(maps.Keys(t)) {
		if len(key) > shortStringMax {
			return nil, fmt.Errorf("key %.20q... is %d bytes long; the maximum is %d", key, len(key), shortStringMax)
		}
		dst = appendShortstr(dst, key)
		var err error
		if dst, err = appendValue(dst, t[key], depth); err != nil {
			return nil, fmt.Errorf("%q: %w", key, err)
		}
	}
	return closeLength(dst, start)
}

func appendArray(dst []byte, a []any, depth int) ([]byte, error) {
	switch {
	case depth > TableDepthMax:
		return nil, errTableDepth
	case len(a) > ArrayEntriesMax:
		return nil, errArrayEntries
	}
	start := len(dst)
	dst = append(dst, 0, 0, 0, 0)
	for i, v := range a {
		var err error
		if dst, err = appendValue(dst, v, depth); err != nil {
			return nil, fmt.Errorf("[%d]: %w", i, err)
		}
	}
	return closeLength(dst, start)
}

// closeLength fills in the length placeholder at start.
func closeLength(dst []byte, start int) ([]byte, error) {
	size := uint64(len(dst) - start - 4)
	if size > math.MaxUint32 {
		return nil, fmt.Errorf("table or array of %d bytes is too large", size)
	}
	binary.BigEndian.PutUint32(dst[start:], uint32(size))
	return dst, nil
}

func checkTable(entries, depth int) error {
	switch {
	case depth > TableDepthMax:
		return errTableDepth
	case entries > TableEntriesMax:
		return errTableEntries
	}
	return nil
}

func appendValue(dst []byte, v any, depth int) ([]byte, error) {
	switch v := v.(type) {
	case nil:
		return append(dst, 'V'), nil
	case bool:
		return append(dst, 't', bit(v)), nil
	case int8:
		return append(dst, 'b', byte(v)), nil
	case uint8:
		return append(dst, 'B', v), nil
	case int16:
		return appendShort(append(dst, 's'), uint16(v)), nil
	case uint16:
		return appendShort(append(dst, 'u'), v), nil
	case int32:
		return appendLong(append(dst, 'I'), uint32(v)), nil
	case uint32:
		return appendLong(append(dst, 'i'), v), nil
	case int64:
		return appendLonglong(append(dst, 'l'), uint64(v)), nil
	case float32:
		return appendLong(append(dst, 'f'), math.Float32bits(v)), nil
	case float64:
		return appendLonglong(append(dst, 'd'), math.Float64bits(v)), nil
	case Decimal:
		return appendLong(append(dst, 'D', v.Scale), uint32(v.Value)), nil
	case time.Time:
		return appendLonglong(append(dst, 'T'), uint64(v.Unix())), nil
	case string:
		return appendLongstr(append(dst, 'S'), v), nil
	case []byte:
		return appendBytes(append(dst, 'x'), v), nil
	case []any:
		return appendArray(append(dst, 'A'), v, depth+1)
	case Table:
		return appendEntries(append(dst, 'F'), v, depth+1)
	}
	return nil, fmt.Errorf("type %T cannot be encoded in a field table", v)
}

// Entries iterates over a validated, length-prefixed table, such as PropertyView.Headers. It yields each key and its encoded
// value, including the type tag. Both slices alias table.
func Entries(table []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		b, _ := longContent(table) // empty if there is no table
		for len(b) > 0 && 1+int(b[0]) < len(b) {
			key := 1 + int(b[0])
			var s scan
			size, err := s.value(b[key:], 1)
			if err != nil || !yield(b[1:key], b[key:key+size]) {
				return
			}
			b = b[key+size:]
		}
	}
}

// ParseValue decodes one encoded table value, starting at its type tag, such as a value yielded by Entries.
func ParseValue(value []byte) (any, bool) { return parseValue(value, len(value)) }
