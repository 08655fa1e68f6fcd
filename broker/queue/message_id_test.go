package queue

import (
	"encoding/binary"
	"encoding/hex"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/dedupid"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

func text(s string) string {
	return "S" + string(binary.BigEndian.AppendUint32(nil, uint32(len(s)))) + s
}
func short(s string) string            { return string([]byte{byte(len(s))}) + s }
func header(name, field string) string { return short(name) + field }

// properties encodes a content type, headers, a delivery mode, a correlation ID, a message ID and a type.
func properties(messageID string, headers ...string) []byte {
	return []byte("\xb4\xa0" + short("text/plain") + text(strings.Join(headers, ""))[1:] + "\x02" + short("c") + short(messageID) + short("t"))
}

// Do not change this table. Snapshots store these digests, and replicas of different versions must compute the same IDs.
func TestMessageIDsNeverChange(t *testing.T) {
	const abc, minusOne = "e97816bf8f01cfea414140de5dae2223", "7ea3ae445661ce5dee78d0650d33362d"
	id := func(field string) []byte {
		return properties("other", header("before", "A\x00\x00\x00\x01V"), header("x-deduplication-header", field))
	}
	for name, c := range map[string]struct {
		properties []byte
		header     string
		want       string
	}{
		"message_id":       {properties("abc"), "", abc},
		"message_id alone": {[]byte("\x00\x80\x03abc"), "", abc},
		"all before it":    {[]byte("\xff\x80\x01a\x01b\x00\x00\x00\x00\x02\x05\x01c\x01r\x019\x03abc"), "", abc},
		"string":           {id(text("abc")), "", abc},
		"bytes":            {id("x\x00\x00\x00\x03abc"), "", abc},
		"int8":             {id("b\xff"), "", minusOne},
		"int16":            {id("s\xff\xff"), "", minusOne},
		"int32":            {id("I\xff\xff\xff\xff"), "", minusOne},
		"int64":            {id("l" + strings.Repeat("\xff", 8)), "", minusOne},
		"int64 as L":       {id("L" + strings.Repeat("\xff", 8)), "", minusOne},
		"uint8":            {id("B\xff"), "", "d4862208a16d307a1e2b3a5df2b44a63"},
		"uint16":           {id("u\x00\xff"), "", "d4862208a16d307a1e2b3a5df2b44a63"},
		"uint32":           {id("i\x00\x00\x00\xff"), "", "d4862208a16d307a1e2b3a5df2b44a63"},
		"boolean":          {id("t\x01"), "", "3ff5122f344554c53bde2ebb8cd2b7e3"},
		"float":            {id("f1234"), "", "65ac674216f3e15c761ee1a5e255f067"},
		"double":           {id("d12345678"), "", "8b797c8118f02dfb649607dd5d3f8c76"},
		"timestamp":        {id("T12345678"), "", "bb797c8118f02dfb649607dd5d3f8c76"},
		"decimal":          {id("D12345"), "", "1d94471abb01112afcc18159f6cc74b4"},
		"array":            {id("A\x00\x00\x00\x02t\x01"), "", "4a14b394f74bdc2f13a4efc3e6bcec31"},
		"void header":      {properties("abc", header(DeduplicationHeader, "V")), "", abc},
		"empty header":     {properties("abc", header(DeduplicationHeader, text(""))), "", abc},
		"header twice":     {properties("", header(DeduplicationHeader, text("abc")), header(DeduplicationHeader, text("x"))), "", abc},
		"another header":   {properties("", header(DeduplicationHeader, text("x")), header("key", text("abc"))), "key", abc},
		"empty message_id": {properties(""), "", ""},
		"no properties":    {nil, "", ""},
		"truncated":        {[]byte("\x00\x80\x04abc"), "", ""},
	} {
		got := ""
		if id := dedupid.Read(c.properties, c.header, level.Third); id.Found {
			got = hex.EncodeToString(id.Digest[:])
		}
		if got != c.want {
			t.Errorf("%s: digest %q, want %q", name, got, c.want)
		}
	}
	for field, want := range map[string]uint32{
		"I\x00\x00\x03\xe8": 1000, text("1000"): 1000, "d\x40\x8f\x40\x00\x00\x00\x00\x00": 1000,
		"l\x7f\x00\x00\x00\x00\x00\x00\x00": 2_592_000_000, text(strings.Repeat("9", 30)): 2_592_000_000,
		"b\xff": 0, text("1s"): 0, "t\x01": 0, "d\x7f\xf8\x00\x00\x00\x00\x00\x01": 0,
	} {
		if got := dedupid.Read(properties("a", header("x-cache-ttl", field)), "", level.Third).TTL; got != want {
			t.Errorf("x-cache-ttl %q: %d, want %d", field, got, want)
		}
	}
}

func double(f float64) string {
	return "d" + string(binary.BigEndian.AppendUint64(nil, math.Float64bits(f)))
}

func TestNumericIDsEqualTheirTextFromLevel4(t *testing.T) {
	const integer = "I\x00\x00\x00"
	p := newIDPublisher(t, Level{Level: level.Third}, windowOf(time.Hour, 100))
	expect := func(duplicate bool, fields ...string) {
		t.Helper()
		for _, field := range fields {
			before := p.state.Queue(1).Duplicates()
			p.send(withID("", header(DeduplicationHeader, field)))
			if got := p.state.Queue(1).Duplicates() > before; got != duplicate {
				t.Errorf("ID %q: duplicate is %t", field, got)
			}
		}
	}
	expect(false, integer+"\x01", double(1), text("1"), integer+"\x02", double(3), text("4"))
	p.apply(Level{Level: level.Fourth})
	expect(true, integer+"\x02", double(3), text("4"), integer+"\x04") // recorded before the upgrade
	expect(false, integer+"\x11", double(1000), double(1<<53))
	expect(true, double(17), text("17"), "b\x11", "D\x01\x00\x00\x00\xaa", double(1<<53))
	expect(false, text("017"), text("17.0"), text(" 17"), text("1e3"), double(17.5), text("9007199254740992"))
}

func TestCacheTTLHeaderIsAnyNumberFromLevel4(t *testing.T) {
	for _, field := range []string{text(" 1000"), text("1000.0"), "f\x44\x7a\x00\x00"} {
		encoded := properties("a", header(dedupid.TTLHeader, field))
		if old, now := dedupid.Read(encoded, "", level.Third).TTL, dedupid.Read(encoded, "", level.Fourth).TTL; old != 0 || now != 1000 {
			t.Errorf("x-cache-ttl %q: %d at level 3 and %d at level 4, want 0 and 1000", field, old, now)
		}
	}
}

func FuzzMessageID(f *testing.F) {
	f.Add(properties("a", header(dedupid.TTLHeader, text("5")), header(DeduplicationHeader, "I1234")))
	f.Fuzz(func(t *testing.T, p []byte) {
		if id := dedupid.Read(p, "", level.Known); id.TTL > MaxDeduplicationTTL || id.Found == (id.Digest == digest{}) {
			t.Errorf("read %+v", id)
		}
	})
}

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
		application = append(application, wire10.Map{{Key: dedupid.TTLHeader, Value: int64(99999999999)}}...)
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
		"ttl":        {parts10(nil, one(dedupid.TTLHeader, uint32(200)), "a"), "", wire.Properties{MessageID: "a", Headers: wire.Table{dedupid.TTLHeader: int32(200)}}},
	} {
		properties, err := c.same.Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		got, want := dedupid.Read10(&c.parts, c.header, level.Known), dedupid.Read(properties, c.header, level.Known)
		if got != want || got.Found == (name == "none") {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

func TestDecimalAndLargeUnsignedIDsFromLevel4(t *testing.T) {
	read := func(at uint64, v any) messageID {
		parts := parts10(nil, wire10.Map{{Key: DeduplicationHeader, Value: v}, {Key: dedupid.TTLHeader, Value: v}}, "fallback")
		return dedupid.Read10(&parts, "", at)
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
		if got, want := read(level.Fourth, c.value), read(level.Fourth, c.now); got.Digest != want.Digest || got.TTL != want.TTL {
			t.Errorf("%v at level 4: got %+v, want %+v", c.value, got, want)
		}
	}
	for _, other := range []any{nil, "17", "18", wire10.Decimal32{0x32, 0, 0, 176}} {
		if read(level.Fourth, half).Digest == read(level.Fourth, other).Digest {
			t.Errorf("17.5 is the same ID as %v", other)
		}
	}
}

func FuzzMessageID10(f *testing.F) {
	p := parts10(wire10.Map{{Key: wire10.Symbol(dedupid.TTLHeader), Value: 1.5}}, nil, wire10.UUID{})
	f.Add(slices.Concat([]byte{1, byte(len(p[0])), byte(len(p[1])), byte(len(p[2])), 0}, p[0], p[1], p[2]))
	f.Fuzz(func(t *testing.T, value []byte) {
		a := arrival{extensions: Extensions{}.Append(ExtensionAMQP10, value)}
		if found := a.identify("", level.Known); found == (a.id.Digest == digest{}) || a.id.TTL > MaxDeduplicationTTL {
			t.Fatalf("inconsistent ID %+v", a.id)
		}
	})
}
