package wire

import (
	"encoding/binary"
	"fmt"
)

// Entry is one entry of a table. Value is still encoded, and starts with the type tag.
type Entry struct {
	Key   string
	Value []byte
}

// SplitTable splits a length-prefixed table into entries. It keeps duplicate keys and leaves the values encoded, so JoinTable can restore
// the same bytes. The values point into b.
func SplitTable(b []byte) ([]Entry, error) {
	content, err := longContent(b)
	if err != nil {
		return nil, err
	}
	if 4+len(content) != len(b) {
		return nil, errTrailing
	}
	var check scan
	if err := check.table(content, 1); err != nil {
		return nil, err
	}
	return splitEntries(b), nil
}

// splitEntries splits a validated, length-prefixed table into entries.
func splitEntries(table []byte) (entries []Entry) {
	for key, value := range Entries(table) {
		entries = append(entries, Entry{Key: string(key), Value: value})
	}
	return entries
}

// JoinTable appends the entries, in order, as a length-prefixed table. It fails on too many entries or a key over 255 bytes.
func JoinTable(dst []byte, entries []Entry) ([]byte, error) {
	if err := checkTable(len(entries), 1); err != nil {
		return nil, err
	}
	return joinEntries(dst, entries)
}

// joinEntries appends the entries as a table. It does not enforce the limit on the number of entries.
func joinEntries(dst []byte, entries []Entry) ([]byte, error) {
	start := len(dst)
	dst = append(dst, 0, 0, 0, 0)
	for _, e := range entries {
		if len(e.Key) > shortStringMax {
			return nil, fmt.Errorf("key %.20q... is %d bytes long; the maximum is %d", e.Key, len(e.Key), shortStringMax)
		}
		dst = append(appendShortstr(dst, e.Key), e.Value...)
	}
	return closeLength(dst, start)
}

// SplitArray splits an encoded array into encoded values. b must start with the type tag and length. The values point into b.
func SplitArray(b []byte) ([][]byte, error) {
	if len(b) == 0 || b[0] != 'A' {
		return nil, fmt.Errorf("the field value is not an array")
	}
	content, err := longContent(b[1:])
	if err != nil {
		return nil, err
	}
	var check scan
	if err := check.array(content, 1); err != nil {
		return nil, err
	}
	var values [][]byte
	for len(content) > 0 {
		size, err := check.value(content, 1)
		if err != nil {
			return nil, err
		}
		values = append(values, content[:size])
		content = content[size:]
	}
	return values, nil
}

// JoinArray appends an array: the type tag, the length and the already encoded values.
func JoinArray(dst []byte, values [][]byte) []byte {
	dst = append(dst, 'A', 0, 0, 0, 0)
	start := len(dst)
	for _, v := range values {
		dst = append(dst, v...)
	}
	binary.BigEndian.PutUint32(dst[start-4:], uint32(len(dst)-start))
	return dst
}

// AppendLongstr appends a long string as a value of a table or array.
func AppendLongstr(dst []byte, s string) []byte {
	return appendLongstr(append(dst, 'S'), s)
}

// Longstr decodes a table or array value that is a long string. It returns false for any other type.
func Longstr(value []byte) (string, bool) {
	if len(value) == 0 || value[0] != 'S' {
		return "", false
	}
	content, err := longContent(value[1:])
	return string(content), err == nil
}
