package queue

import (
	"bytes"
	"encoding/binary"
	"iter"
)

// ExtensionAnnotations holds the Annotations added to a message by consumers. It requires level 3.
const ExtensionAnnotations ExtensionTag = 8

// MaxAnnotationBytes limits the encoded Annotations of one message.
const MaxAnnotationBytes = 16 << 10

// Annotations is a list of opaque key-value pairs. Each pair is encoded as
//
//	key length uv, key, value length uv, value
type Annotations []byte

// Append adds a pair and returns the extended list, like the built-in append.
func (a Annotations) Append(key, value []byte) Annotations {
	a = append(binary.AppendUvarint(a, uint64(len(key))), key...)
	return append(binary.AppendUvarint(a, uint64(len(value))), value...)
}

// All yields the keys and values without copying them. It stops at a malformed pair.
func (a Annotations) All() iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		for r := newReader(a); r.Len() > 0; {
			key := r.Bytes()
			value := r.Bytes()
			if r.Failed() || !yield(key, value) {
				return
			}
		}
	}
}

// Merge returns a new list that combines both lists. For a duplicate key, the last value wins.
func (a Annotations) Merge(newer Annotations) (merged Annotations) {
	var keys [][]byte
	values := make(map[string][]byte)
	for _, list := range [...]Annotations{a, newer} {
		for key, value := range list.All() {
			if _, seen := values[string(key)]; !seen {
				keys = append(keys, key)
			}
			values[string(key)] = value
		}
	}
	for _, key := range keys {
		merged = merged.Append(key, values[string(key)])
	}
	return merged
}

// Annotations returns the value of ExtensionAnnotations, or nil if it is absent. The result points into e.
func (e Extensions) Annotations() Annotations {
	value, _ := e.Get(ExtensionAnnotations)
	return value
}

// WithAnnotations returns a copy of e whose annotations are replaced with the given ones.
func (e Extensions) WithAnnotations(a Annotations) Extensions {
	if bytes.Equal(e.Annotations(), a) {
		return e
	}
	rest := make(Extensions, 0, len(e)+len(a)+1+binary.MaxVarintLen32)
	for r := newReader(e); r.Len() > 0; {
		if tag, value := r.extension(); tag != ExtensionAnnotations && !r.Failed() {
			rest = rest.Append(tag, value)
		}
	}
	return rest.Append(ExtensionAnnotations, a)
}
