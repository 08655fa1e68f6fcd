// Package keymap is a sorted map of byte strings that needs little more memory than its contents.
//
// Neighboring records share a page, and a record omits the prefix that its key has in common with the previous key. Pages
// are immutable, so a copy of a map takes constant time.
package keymap

import (
	"encoding/binary"
	"iter"
	"strings"

	"github.com/warrenmq/warren/internal/ordered"
)

const (
	// pageBytes is the size at which a page is split. Every change copies one page.
	pageBytes = 512
	// pageOverhead estimates the memory of a page apart from its records.
	pageOverhead = 80
	treeDegree   = 16
)

// Map is a sorted map. The zero value is empty. Concurrent reads are safe, and other methods need exclusive access.
type Map struct {
	pages ordered.Tree[page]
	bytes int64
}

// page holds at least one record. A record consists of three uvarints and two strings: the length of the shared prefix, the
// lengths of the rest of the key and of the value, the rest of the key, and the value.
type page struct {
	first   string // the first key
	records string
}

// Memory estimates the bytes that the map occupies.
func (m *Map) Memory() int64 { return m.bytes }

// Clone returns a copy that may be read while m changes.
func (m *Map) Clone() Map {
	if m.pages == nil {
		return Map{}
	}
	return Map{m.pages.Clone(), m.bytes}
}

// Get returns the value of a key.
func (m *Map) Get(key string) (value string, ok bool) {
	if m.pages == nil {
		return "", false
	}
	current := make([]byte, 0, 64)
	for rest := m.pageOf(key).records; rest != "" && string(current) <= key; {
		if current, value, rest = readRecord(current, rest); string(current) == key {
			return value, true
		}
	}
	return "", false
}

// From iterates in order over the records whose key is at least from. A key is valid only until the next iteration.
func (m *Map) From(from string) iter.Seq2[[]byte, string] {
	return func(yield func([]byte, string) bool) {
		if m.pages == nil {
			return
		}
		key := make([]byte, 0, 64)
		m.pages.AscendGreaterOrEqual(m.pageOf(from), func(p page) bool {
			for rest := p.records; rest != ""; {
				var value string
				key, value, rest = readRecord(key, rest)
				if string(key) >= from && !yield(key, value) {
					return false
				}
			}
			return true
		})
	}
}

// Set adds a key or replaces its value.
func (m *Map) Set(key, value string) { m.edit(key, value, true) }

// Delete removes a key if it exists.
func (m *Map) Delete(key string) { m.edit(key, "", false) }

// pageOf returns the page in which a key belongs. It returns an empty page if the map is empty.
func (m *Map) pageOf(key string) page {
	p, found := m.pages.Floor(page{first: key})
	if !found {
		p, _ = m.pages.Min()
	}
	return p
}

// edit sets key if present is true, and deletes key otherwise. It replaces the key's page with a modified copy.
func (m *Map) edit(key, value string, present bool) {
	if m.pages == nil {
		m.pages = ordered.NewTree(treeDegree, func(a, b page) bool { return a.first < b.first })
	}
	old := m.pageOf(key)
	previous, current := make([]byte, 0, 64), make([]byte, 0, 64)
	var nextValue string
	rest, unchanged, hasNext := old.records, 0, false
	for rest != "" && !hasNext {
		current, nextValue, rest = readRecord(current, rest)
		if string(current) < key {
			previous, unchanged = append(previous[:0], current...), len(old.records)-len(rest)
		} else {
			hasNext = string(current) != key
		}
	}
	records := append(make([]byte, 0, 2*pageBytes), old.records[:unchanged]...)
	if present {
		records = appendRecord(records, previous, []byte(key), value)
		previous = append(previous[:0], key...)
	}
	if hasNext { // The next record has a new predecessor, so its shared prefix may have changed.
		records = append(appendRecord(records, previous, current, nextValue), rest...)
	}
	if old.records != "" {
		m.pages.Delete(old)
		m.bytes -= int64(len(old.records) + pageOverhead)
	}
	front, back := split(string(records))
	m.insert(front)
	m.insert(back)
}

func (m *Map) insert(records string) {
	if records == "" {
		return
	}
	_, first, _, _ := cutRecord(records)
	m.pages.ReplaceOrInsert(page{first, records})
	m.bytes += int64(len(records) + pageOverhead)
}

// split divides the records of an overfull page near the middle. If the records stay together, back is empty.
func split(records string) (front, back string) {
	if len(records) <= pageBytes {
		return records, ""
	}
	key, _, rest := readRecord(nil, records)
	for rest != "" {
		at := len(records) - len(rest)
		var value string
		key, value, rest = readRecord(key, rest)
		if len(rest) < len(records)/2 {
			return strings.Clone(records[:at]), string(appendRecord(nil, nil, key, value)) + rest
		}
	}
	return records, ""
}

// SharedPrefix returns the length of the longest prefix that two keys have in common.
func SharedPrefix(a, b []byte) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

func appendRecord(dst, previous, key []byte, value string) []byte {
	shared := SharedPrefix(previous, key)
	for _, n := range [...]int{shared, len(key) - shared, len(value)} {
		dst = binary.AppendUvarint(dst, uint64(n))
	}
	return append(append(dst, key[shared:]...), value...)
}

// readRecord decodes the first record. The returned key overwrites the previous key.
func readRecord(previous []byte, records string) (key []byte, value, rest string) {
	shared, suffix, value, rest := cutRecord(records)
	return append(previous[:shared], suffix...), value, rest
}

func cutRecord(records string) (shared int, suffix, value, rest string) {
	shared, rest = cutLength(records)
	suffixBytes, rest := cutLength(rest)
	valueBytes, rest := cutLength(rest)
	return shared, rest[:suffixBytes], rest[suffixBytes:][:valueBytes], rest[suffixBytes+valueBytes:]
}

func cutLength(s string) (n int, rest string) {
	for i := 0; ; i++ {
		n |= int(s[i]&0x7f) << (7 * i)
		if s[i] < 0x80 {
			return n, s[i+1:]
		}
	}
}
