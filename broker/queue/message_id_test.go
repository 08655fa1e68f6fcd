package queue

import (
	"encoding/binary"
	"encoding/hex"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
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
		if id := readMessageID(c.properties, c.header, level.Third); id.found {
			got = hex.EncodeToString(id.digest[:])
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
		if got := readMessageID(properties("a", header("x-cache-ttl", field)), "", level.Third).ttl; got != want {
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
		encoded := properties("a", header(ttlHeader, field))
		if old, now := readMessageID(encoded, "", level.Third).ttl, readMessageID(encoded, "", level.Fourth).ttl; old != 0 || now != 1000 {
			t.Errorf("x-cache-ttl %q: %d at level 3 and %d at level 4, want 0 and 1000", field, old, now)
		}
	}
}

func FuzzMessageID(f *testing.F) {
	f.Add(properties("a", header(ttlHeader, text("5")), header(DeduplicationHeader, "I1234")))
	f.Fuzz(func(t *testing.T, p []byte) {
		if id := readMessageID(p, "", level.Known); id.ttl > MaxDeduplicationTTL || id.found == (id.digest == digest{}) {
			t.Errorf("read %+v", id)
		}
	})
}
