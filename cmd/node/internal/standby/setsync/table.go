package setsync

import (
	"crypto/sha256"
	"encoding/binary"
	"hash/crc32"
	"iter"
	"maps"
	"slices"

	"github.com/warrenmq/warren/internal/varint"
	"github.com/warrenmq/warren/internal/xmaps"
)

// maxSelected limits the buckets of a Selection. A transfer that breaks off keeps the selections that it has completed.
const maxSelected = 4096

// Bucket returns the bucket of a key.
func Bucket(key []byte) uint16 { return uint16(crc32.ChecksumIEEE(key)) }

// Hash returns the hash of an item. The pair's random ID keeps clients from choosing values whose hashes cancel out.
func Hash(pairID string, item Item) uint64 {
	h := sha256.New()
	var buf [128]byte
	h.Write(binary.AppendUvarint(append(buf[:0], pairID...), uint64(len(item.Key))))
	h.Write(item.Key)
	h.Write(item.Value)
	return binary.LittleEndian.Uint64(h.Sum(buf[:0]))
}

// Table holds a sum for each bucket. The zero value is empty.
type Table struct {
	buckets map[uint16]uint64 // has no zeros
	sum     uint64
}

// Add adds a number to a bucket's sum.
func (t *Table) Add(bucket uint16, n uint64) {
	t.sum += n
	if sum := t.buckets[bucket] + n; sum != 0 {
		xmaps.Put(&t.buckets, bucket, sum)
	} else {
		delete(t.buckets, bucket)
	}
}

// Replace returns a copy of t in which the selected buckets have the sums of other.
func (t *Table) Replace(s *Selection, other *Table) *Table {
	result := &Table{maps.Clone(t.buckets), t.sum}
	for _, b := range s.list {
		result.Add(b, other.buckets[b]-t.buckets[b])
	}
	return result
}

// Differences yields the buckets whose sums differ between two tables.
func (t *Table) Differences(other *Table) iter.Seq[*Selection] {
	var differing []uint16
	for b, sum := range t.buckets {
		if other.buckets[b] != sum {
			differing = append(differing, b)
		}
	}
	for b := range other.buckets {
		if t.buckets[b] == 0 {
			differing = append(differing, b)
		}
	}
	slices.Sort(differing)
	return func(yield func(*Selection) bool) {
		for list := range slices.Chunk(differing, maxSelected) {
			if !yield(newSelection(list)) {
				return
			}
		}
	}
}

// Append appends the table's encoding, which takes 10 bytes for each bucket that is not empty.
func (t *Table) Append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(t.buckets)))
	for _, b := range slices.Sorted(maps.Keys(t.buckets)) {
		dst = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint16(dst, b), t.buckets[b])
	}
	return dst
}

// ReadTable decodes the output of Table.Append.
func ReadTable(r *varint.Reader) *Table {
	t := new(Table)
	for range r.Count(2 + 8) {
		t.Add(r.Uint16(), r.Uint64())
	}
	return t
}

// TableOf hashes all items of a view.
func TableOf(pairID string, scan func(visit func(Item) error) error) (*Table, error) {
	t := new(Table)
	return t, scan(func(item Item) error {
		t.Add(Bucket(item.Key), Hash(pairID, item))
		return nil
	})
}

// Selection is a set of buckets. A nil Selection has all buckets.
type Selection struct {
	list []uint16
	bits [1 << 16 / 64]uint64
}

func newSelection(list []uint16) *Selection {
	s := &Selection{list: list}
	for _, b := range list {
		s.bits[b/64] |= 1 << (b % 64)
	}
	return s
}

// Has reports whether the bucket of a key is selected.
func (s *Selection) Has(key []byte) bool {
	if s == nil {
		return true
	}
	b := Bucket(key)
	return s.bits[b/64]&(1<<(b%64)) != 0
}

// Append appends the selection's encoding.
func (s *Selection) Append(dst []byte) []byte {
	return varint.AppendList(dst, s.list, func(b *uint16, dst []byte) []byte { return binary.LittleEndian.AppendUint16(dst, *b) })
}

// ReadSelection decodes the output of Selection.Append.
func ReadSelection(r *varint.Reader) *Selection {
	list := varint.ReadList(r, 2, (*varint.Reader).Uint16)
	if len(list) > maxSelected {
		r.Fail()
	}
	return newSelection(list)
}

// Append appends the item's encoding.
func (i Item) Append(dst []byte) []byte {
	dst = append(binary.AppendUvarint(dst, uint64(len(i.Key))), i.Key...)
	return append(binary.AppendUvarint(dst, uint64(len(i.Value))), i.Value...)
}

// ReadItem decodes the output of Item.Append. The result aliases the reader's input.
func ReadItem(r *varint.Reader) Item { return Item{r.Bytes(), r.Bytes()} }
