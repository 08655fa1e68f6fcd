package jsonl

import (
	"bytes"
	"errors"
	"strings"
	"testing"
)

func FuzzDecode(f *testing.F) {
	f.Add(`{"routing_key":"q","payload":"a"}`)
	f.Add(`{"percent_encoded":true,"properties":{"message_id":"%FF","timestamp":0,"headers":{"a":[1,2.5,null]}},"payload":"AP8=","payload_encoding":"base64"}`)
	f.Add(`{"properties":{"typed_headers":{"%FF":"decimal:7e-2","f":"float:#7fc00001","t":"timestamp:5","b":"binary:%FF"}},"payload":""}`)
	f.Fuzz(func(t *testing.T, text string) {
		m, err := Decode([]byte(text))
		if err != nil || m.Properties == nil {
			return
		}
		m.Exchange, m.RoutingKey = new("x"), new("k")
		line, err := Encode(m)
		if err != nil {
			return // the headers are too large to decode
		}
		again, err := Decode(line)
		if err != nil || !bytes.Equal(again.Properties, m.Properties) || !bytes.Equal(again.Body, m.Body) {
			t.Fatalf("%s came back as %s: %v", text, line, err)
		}
	})
}

func TestValidEscapesAreDecoded(t *testing.T) {
	m, err := Decode([]byte(`{"payload":"\ud83d\uDE00 \\udcff \ufffd"}`))
	if want := "\U0001f600 \\udcff \ufffd"; err != nil || string(m.Body) != want {
		t.Errorf("%q, %v, want %q", m.Body, err, want)
	}
}

func TestBadLinesAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		`{"payload":{}}`:                               `"payload" cannot be`,
		`{"payload":"\udcff"}`:                         "surrogate",
		`{"payload":"\ud83d\u0041"}`:                   "surrogate",
		`{"body":"a"}`:                                 "unknown field",
		`{"payload":"a"}{"payload":""}`:                "one object per line",
		"{\"payload\":\"\xff\"}":                       "UTF-8",
		`{"payload":"","properties":{"priority":256}}`: "priority must be",
		`{"payload":"","properties":{"headers":{"a":2},"typed_headers":{"a":"short:1"}}}`: "differ",
	} {
		_, err := NewReader(strings.NewReader("\xef\xbb\xbf\r\n" + text)).Next()
		if err == nil || !strings.HasPrefix(err.Error(), "line 2: ") || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
	if _, err := newReader(strings.NewReader(strings.Repeat("x", 100)), 10).Next(); !errors.Is(err, errTooLong) {
		t.Errorf("a long line: %v", err)
	}
}
