package queue

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

func parts10(annotations, application wire10.Map, id any) (parts [5][]byte) {
	parts[0] = wire10.AppendValue(nil, annotations)
	parts[1] = wire10.AppendValue(wire10.AppendDescriptor(nil, wire10.CodeProperties), wire10.List{id})
	parts[2] = wire10.AppendValue(wire10.AppendDescriptor(nil, wire10.CodeApplicationProperties), application)
	return parts
}

// identify10 builds an ExtensionAMQP10 value. It stores the ID in an annotation, an application property or the message-id.
func (s *script) identify10(sent sentID) []byte {
	var annotations, application wire10.Map
	var id any
	switch rapid.IntRange(0, 2).Draw(s.t, "place of the ID") {
	case 0:
		id = sent.id
	case 1:
		annotations = wire10.Map{{Key: wire10.Symbol(DeduplicationHeader), Value: sent.id}}
	case 2:
		application = wire10.Map{{Key: DeduplicationHeader, Value: []byte(sent.id)}}
	}
	if sent.longer {
		application = append(application, wire10.Map{{Key: ttlHeader, Value: int64(99999999999)}}...)
	}
	p := parts10(annotations, application, id)
	return slices.Concat([]byte{1, byte(len(p[0])), byte(len(p[1])), byte(len(p[2])), 0}, p[0], p[1], p[2])
}

func TestDeduplicationIDsAreEqualAcrossProtocols(t *testing.T) {
	one := func(key, value any) wire10.Map {
		return wire10.Map{{Key: wire10.Symbol("x-other"), Value: wire10.List{1}}, {Key: key, Value: value}}
	}
	for name, c := range map[string]struct {
		parts  [5][]byte
		header string
		same   wire.Properties
	}{
		"none":       {parts10(nil, nil, nil), "", wire.Properties{}},
		"string":     {parts10(nil, nil, "a"), "", wire.Properties{MessageID: "a"}},
		"binary":     {parts10(nil, nil, []byte("a")), "", wire.Properties{MessageID: "a"}},
		"ulong":      {parts10(nil, nil, uint64(200)), "", wire.Properties{MessageID: "200"}},
		"zero":       {parts10(nil, nil, uint64(0)), "", wire.Properties{MessageID: "0"}},
		"uuid":       {parts10(nil, nil, wire10.UUID{15: 1}), "", wire.Properties{MessageID: "urn:uuid:00000000-0000-0000-0000-000000000001"}},
		"annotation": {parts10(one(wire10.Symbol(DeduplicationHeader), "h"), nil, "a"), "", wire.Properties{Headers: wire.Table{DeduplicationHeader: "h"}}},
		"property":   {parts10(nil, one("id", int64(-3)), "a"), "id", wire.Properties{Headers: wire.Table{"id": int32(-3)}}},
		"ttl":        {parts10(nil, one(ttlHeader, uint32(200)), "a"), "", wire.Properties{MessageID: "a", Headers: wire.Table{ttlHeader: int32(200)}}},
	} {
		properties, err := c.same.Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		got, want := readMessageID10(&c.parts, c.header, level.Known), readMessageID(properties, c.header, level.Known)
		if got != want || got.found == (name == "none") {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

func TestDecimalAndLargeUnsignedIDsFromLevel4(t *testing.T) {
	read := func(at uint64, v any) messageID {
		parts := parts10(nil, wire10.Map{{Key: DeduplicationHeader, Value: v}, {Key: ttlHeader, Value: v}}, "fallback")
		return readMessageID10(&parts, "", at)
	}
	half := wire10.Decimal32{0x32, 0, 0, 175} // 17.5
	for _, c := range []struct{ value, before, now any }{
		{wire10.Decimal32{0x32, 0, 0, 170}, nil, "17"},
		{wire10.Decimal64{0x31, 0xc0, 7: 17}, nil, "17"},
		{wire10.Decimal128{0x30, 0x40, 15: 17}, nil, "17"},
		{uint64(1<<64 - 1), int64(-1), "18446744073709551615"},
	} {
		if got, want := read(level.Third, c.value), read(level.Third, c.before); got != want {
			t.Errorf("%v at level 3: got %+v, want %+v", c.value, got, want)
		}
		if got, want := read(level.Fourth, c.value), read(level.Fourth, c.now); got.digest != want.digest || got.ttl != want.ttl {
			t.Errorf("%v at level 4: got %+v, want %+v", c.value, got, want)
		}
	}
	for _, other := range []any{nil, "17", "18", wire10.Decimal32{0x32, 0, 0, 176}} {
		if read(level.Fourth, half).digest == read(level.Fourth, other).digest {
			t.Errorf("17.5 is the same ID as %v", other)
		}
	}
}

func FuzzMessageID10(f *testing.F) {
	p := parts10(wire10.Map{{Key: wire10.Symbol(ttlHeader), Value: 1.5}}, nil, wire10.UUID{})
	f.Add(slices.Concat([]byte{1, byte(len(p[0])), byte(len(p[1])), byte(len(p[2])), 0}, p[0], p[1], p[2]))
	f.Fuzz(func(t *testing.T, value []byte) {
		a := arrival{extensions: Extensions{}.Append(ExtensionAMQP10, value)}
		if found := a.identify("", level.Known); found == (a.id.digest == digest{}) || a.id.ttl > MaxDeduplicationTTL {
			t.Fatalf("inconsistent ID %+v", a.id)
		}
	})
}
