package manifest

import (
	"encoding/json"
	"hash/crc32"
	"reflect"
	"strings"
	"testing"
)

func example() Manifest {
	return Manifest{
		VHost: "/", Name: "a<b", Arguments: map[string]any{"x-max-length-bytes": json.Number("9007199254740993")},
		Settings: Settings{MaxAge: "60s", LocalMaxBytes: new(int64(0))}, First: 1, Last: 80, Objects: 2, FormerClusters: []string{"old"},
	}
}

func encode(t testing.TB, m Manifest) []byte {
	content, err := m.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return content
}

func TestNoFlippedBitChangesAManifest(t *testing.T) {
	content := encode(t, example())
	if got, err := Decode(content); err != nil || !reflect.DeepEqual(got, example()) {
		t.Fatalf("decoded %+v, %v", got, err)
	}
	for bit := range 8 * len(content) {
		content[bit/8] ^= 1 << (bit % 8)
		if got, err := Decode(content); err == nil && !reflect.DeepEqual(got, example()) {
			t.Errorf("%s was accepted", content)
		}
		content[bit/8] ^= 1 << (bit % 8)
	}
}

func TestInvalidManifestsAreRejected(t *testing.T) {
	for name, change := range map[string]func(*Manifest){
		"no name":              func(m *Manifest) { m.Name = "" },
		"a reversed range":     func(m *Manifest) { m.First = 81 },
		"no room for offsets":  func(m *Manifest) { m.Last = MaxSeq + 1 },
		"a path as cluster ID": func(m *Manifest) { m.FormerClusters = []string{"../other"} },
		"too many clusters":    func(m *Manifest) { m.FormerClusters = strings.Fields(strings.Repeat("a ", MaxFormerClusters+1)) },
		"a nested argument":    func(m *Manifest) { m.Arguments["x"] = []any{} },
		"too large":            func(m *Manifest) { m.Arguments["x"] = strings.Repeat("x", MaxBytes) },
	} {
		m := example()
		change(&m)
		if _, err := Decode(encode(t, m)); err == nil {
			t.Errorf("a manifest with %s was accepted", name)
		}
	}
}

func FuzzDecode(f *testing.F) {
	stream, err := json.Marshal(example())
	if err != nil {
		f.Fatal(err)
	}
	f.Add(stream)
	f.Add(encode(f, example()))
	f.Fuzz(func(t *testing.T, in []byte) {
		wrapped, _ := json.Marshal(envelope{format, crc32.ChecksumIEEE(in), in}) // nil unless in is JSON
		for _, content := range [][]byte{in, wrapped} {
			if m, err := Decode(content); err == nil && m.check() != nil {
				t.Fatalf("%q was decoded as the invalid %+v", content, m)
			}
		}
	})
}

func FuzzParseKey(f *testing.F) {
	f.Add(Location{"cluster", 1, 2}.Key())
	f.Add("cluster/manifests/1/02.json")
	f.Fuzz(func(t *testing.T, key string) {
		if l, ok := ParseKey(key); ok && l.Key() != key {
			t.Fatalf("%q was parsed as %+v", key, l)
		}
	})
}
