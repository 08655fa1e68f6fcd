package wire10

import (
	"bytes"
	"reflect"
	"slices"
	"testing"
)

func section(code uint64, value any) []byte { return AppendValue(nil, Described{code, value}) }

func sampleMessage() []byte {
	return slices.Concat(
		(&Header{Durable: true}).Append(nil), section(CodeDeliveryAnnotations, nil), section(CodeMessageAnnotations, Map{{uint64(1), nil}}),
		AppendValue(nil, of(Symbol("amqp:properties:list"), "id")), section(CodeApplicationProperties, Map{{"key", 1}}),
		section(CodeData, []byte("a")), section(CodeData, []byte("b")), section(CodeFooter, Map{}))
}

func TestSectionsAreLocated(t *testing.T) {
	s, err := ScanMessage(sampleMessage())
	if err != nil || s.BodyKind != BodyData || s.BodyCount != 2 || !bytes.Equal(s.Bare, slices.Concat(s.Properties, s.ApplicationProperties, s.Body)) {
		t.Fatalf("got %+v, %v", s, err)
	}
	if code, value, rest, err := NextSection(s.Body); err != nil || code != CodeData || string(value) != "\xa0\x01a" || !bytes.Equal(rest, section(CodeData, []byte("b"))) {
		t.Errorf("first body section: %d, %x, %x, %v", code, value, rest, err)
	}
	for want, b := range map[BodyKind][]byte{BodyNone: nil, BodySequence: section(CodeSequence, List{}), BodyValue: section(CodeValue, nil)} {
		if s, err := ScanMessage(b); err != nil || s.BodyKind != want {
			t.Errorf("%x: got %+v, %v", b, s, err)
		}
	}
}

func TestInvalidMessagesAreRefused(t *testing.T) {
	header, data, value := section(CodeHeader, List{}), section(CodeData, []byte{}), section(CodeValue, nil)
	for name, sections := range map[string][][]byte{
		"two headers":       {header, header},
		"header after body": {data, header},
		"two values":        {value, value},
		"mixed body":        {data, value},
		"body after footer": {data, section(CodeFooter, nil), data},
		"unknown section":   {section(0x79, nil)},
		"no descriptor":     {AppendNull(nil)},
		"truncated":         {data[:len(data)-1]},
		"text as data":      {section(CodeData, "text")},
		"list as map":       {section(CodeMessageAnnotations, List{})},
		"numeric key":       {section(CodeApplicationProperties, Map{{uint64(1), nil}})},
		"text as ttl":       {section(CodeHeader, List{nil, nil, "1"})},
		"number as subject": {section(CodeProperties, List{nil, nil, nil, 1})},
	} {
		if _, err := ScanMessage(slices.Concat(sections...)); !hasCondition(err, DecodeError) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func FuzzMessage(f *testing.F) {
	f.Add(sampleMessage())
	f.Add(section(CodeValue, Discharge{TxnID: []byte{1}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := ScanMessage(b)
		if err != nil {
			return
		}
		if !bytes.Equal(b, slices.Concat(s.Header, s.DeliveryAnnotations, s.MessageAnnotations, s.Bare, s.Footer)) {
			t.Fatalf("the sections do not add up: %+v", s)
		}
		h, err := ParseHeader(s.Header)
		if again, _ := ParseHeader(h.Append(nil)); err != nil || again != h {
			t.Fatalf("header %+v became %+v: %v", h, again, err)
		}
		p, err := ParseProperties(s.Properties)
		if again, _ := ParseProperties(p.Append(nil)); err != nil || !reflect.DeepEqual(again, p) {
			t.Fatalf("properties %+v became %+v: %v", p, again, err)
		}
		if request, err := DecodeControl(SectionValue(s.Body)); (request == nil) == (err == nil) {
			t.Fatalf("got %v, %v", request, err)
		}
	})
}
