package queue

import (
	"bytes"
	"math"
	"reflect"
	"slices"
	"testing"
)

func sampleStreamEntries() []StreamEntry {
	return []StreamEntry{
		{},
		{HasFilter: true, Filter: []byte{}},
		{HasFilter: true, Filter: bytes.Repeat([]byte("f"), 300), Publisher: []byte("p"), ID: math.MaxUint64, HasPrevious: true},
		{Records: math.MaxUint16, Codec: 4, Uncompressed: math.MaxUint32, HasPosition: true, Position: math.MaxUint16 - 1},
		{Publisher: []byte("p"), HasPrevious: true, Generation: math.MaxUint64, Records: 1},
		{Records: 1, HasPosition: true},
	}
}

func TestStreamEntryRoundTrip(t *testing.T) {
	for _, want := range sampleStreamEntries() {
		var got StreamEntry
		e := want.AppendTo(Extensions(nil).Append(ExtensionMQTT, []byte("x")))
		if !e.StreamEntry(&got) || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestStreamEntryRejectsMalformedValues(t *testing.T) {
	for name, value := range map[string][]byte{
		"empty":                      {},
		"unknown flag":               {64},
		"generation, no publisher":   {32, 1},
		"trailing byte":              {0, 0},
		"truncated filter":           {1, 2, 'a'},
		"empty publisher":            {2, 0, 1},
		"previous without publisher": {4, 1},
		"no records":                 {8, 0, 0, 0},
		"too many records":           {8, 0x80, 0x80, 4, 0, 0},
		"position beyond the end":    {24, 2, 0, 0, 2},
		"position without records":   {16, 0},
	} {
		got := StreamEntry{ID: 1}
		if Extensions(nil).Append(ExtensionStreamEntry, value).StreamEntry(&got) || !reflect.DeepEqual(got, StreamEntry{}) {
			t.Errorf("%s: accepted, or left %+v", name, got)
		}
	}
}

func FuzzStreamEntry(f *testing.F) {
	for _, e := range sampleStreamEntries() {
		value, _ := e.AppendTo(nil).Get(ExtensionStreamEntry)
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		var entry StreamEntry
		e := Extensions(nil).Append(ExtensionStreamEntry, value)
		if e.StreamEntry(&entry) && !bytes.Equal(entry.AppendTo(nil), e) {
			t.Fatalf("% x was encoded again as % x", e, entry.AppendTo(nil))
		}
	})
}

func TestStreamCursorNumbersEntries(t *testing.T) {
	chunk, err := ReadChunk(subBatchSample(new(Builder)), 0, 10, 8, 1000)
	if err != nil {
		t.Fatal(err)
	}
	var c StreamCursor
	var seqs []uint64
	var bodies []string
	for c.Reset(&chunk); c.Advance(); {
		seqs, bodies = append(seqs, c.Seq), append(bodies, string(c.Message(&Message{}).Body))
		if c.IsEntry == (string(c.Body()) == "other") {
			t.Errorf("%q: IsEntry is %v", c.Body(), c.IsEntry)
		}
	}
	if c.Err() != nil || !slices.Equal(seqs, []uint64{10, 11, 14, 16, 17}) || !slices.Equal(bodies, []string{"a", "bbb", "cc", "d", "other"}) {
		t.Errorf("%v, %q, %v", seqs, bodies, c.Err())
	}
	for name, bad := range map[string]StreamChunk{
		"count too low":  {Count: 7, Data: chunk.Data},
		"count too high": {Count: 9, Data: chunk.Data},
		"truncated":      {Count: 8, Data: chunk.Data[:len(chunk.Data)-1]},
	} {
		for c.Reset(&bad); c.Advance(); {
		}
		if c.Err() == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

func FuzzStreamCursor(f *testing.F) {
	chunk, _ := ReadChunk(subBatchSample(new(Builder)), 0, 1, 8, 1000)
	f.Add(chunk.Data, chunk.Count)
	f.Fuzz(func(t *testing.T, data []byte, count uint32) {
		var c StreamCursor
		next := uint64(1)
		for c.Reset(&StreamChunk{First: 1, Count: count, Data: data}); c.Advance(); next += uint64(max(c.Entry.Records, 1)) {
			if c.Seq != next {
				t.Fatalf("entry %d follows the entries before %d", c.Seq, next)
			}
		}
		if c.Err() == nil && next != 1+uint64(count) {
			t.Fatalf("the cursor ended at %d in a chunk of %d", next, count)
		}
	})
}
