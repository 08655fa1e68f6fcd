package wire

import "iter"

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
