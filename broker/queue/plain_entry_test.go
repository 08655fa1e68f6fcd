package queue

import (
	"bytes"
	"reflect"
	"testing"
)

func encodedEntry(e StreamEntry, bodyBytes int) []byte {
	m := Message{Properties: []byte{0, 0}, Body: make([]byte, bodyBytes), TTL: NoTTL, Extensions: e.AppendTo(nil)}
	return appendMessage(nil, messageFlags(&m), &m)
}

func TestPlainEntriesAreSingleMessagesWithSmallBodies(t *testing.T) {
	named := StreamEntry{Publisher: []byte("p"), ID: 300, Filter: []byte("f"), HasFilter: true}
	for _, c := range []struct {
		entry     StreamEntry
		bodyBytes int
		want      bool
	}{{named, 0, true}, {named, 128, true}, {StreamEntry{}, 1<<14 - 1, true}, {StreamEntry{}, 1 << 14, false}, {StreamEntry{Records: 2}, 8, false}} {
		if _, got := findPlainEntry(encodedEntry(c.entry, c.bodyBytes)); got != c.want {
			t.Errorf("%+v with %d bytes: got %t, want %t", c.entry, c.bodyBytes, got, c.want)
		}
	}
}

func FuzzPlainEntryDecodesLikeAnyMessage(f *testing.F) {
	for _, size := range []int{0, 127, 128} {
		b := encodedEntry(StreamEntry{Publisher: []byte("p"), ID: 7}, size)
		f.Add(b)
		f.Add(b[:len(b)-1])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		e, ok := findPlainEntry(b)
		if !ok {
			return
		}
		var got, want rawMessage
		e.decode(b, &got)
		parsed := want.parse(b)
		value, _ := want.Extensions.Get(ExtensionStreamEntry)
		same := reflect.DeepEqual(got.toMessage(), want.toMessage()) && got.end == want.end && bytes.Equal(e.value(b), value)
		if !parsed || !same || want.Ordinals() != 1 {
			t.Fatalf("%x: got %+v, want %+v (%t)", b, got, want, parsed)
		}
	})
}
