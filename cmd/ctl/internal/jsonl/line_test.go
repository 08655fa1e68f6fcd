package jsonl

import (
	"bytes"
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
}

func TestUsersOwnJSONIsNotCalledInvalid(t *testing.T) {
	for _, text := range []string{`{"id":1}`, `{}`, `{"payload":{"id":1}}`, `{"payload":"a","id":1}`, `[1]`, `"a"`, `1`, `null`} {
		_, err := Decode([]byte(text))
		if err == nil || strings.Contains(err.Error(), "invalid") || !strings.Contains(err.Error(), formatHint) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestWholeDoublesAreAccepted(t *testing.T) {
	want, err := DecodeProperties([]byte(`{"delivery_mode":2,"priority":3,"timestamp":9007199254740993,"expiration":"60000"}`))
	if err != nil {
		t.Fatal(err)
	}
	m, err := Decode([]byte(`{"payload":"a","payload_bytes":1.0,"message_count":0.0,` +
		`"properties":{"delivery_mode":2.0,"priority":"3.00","timestamp":9007199254740993.0,"expiration":6e4}}`))
	if err != nil || !bytes.Equal(m.Properties, want) {
		t.Errorf("%x, %v, want %x", m.Properties, err, want)
	}
	for _, number := range []string{"3.5", "3.0000000000000000001", "256.0", "-1.0", "1e999999999", `"6/2"`, `"0x3"`, "true"} {
		if _, err := DecodeProperties([]byte(`{"priority":` + number + `}`)); err == nil {
			t.Errorf("the priority %s was accepted", number)
		}
	}
}
