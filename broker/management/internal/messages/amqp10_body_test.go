package messages

import (
	"encoding/json"
	"math"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

func section(descriptor, value any) []byte {
	return wire10.AppendValue(nil, wire10.Described{Descriptor: descriptor, Value: value})
}

func valueSection(value any) []byte { return section(uint64(wire10.CodeValue), value) }

var invoice = wire10.Map{
	{Key: "id", Value: uint64(math.MaxUint64)}, {Key: wire10.Symbol("note"), Value: "<é>\n"},
	{Key: "lines", Value: wire10.List{int32(-1), 1.5, nil, true, []byte{255}, strings.Repeat("é", 200)}},
}

func TestAMQP10BodiesAreDecoded(t *testing.T) {
	sequence := func(items ...any) []byte { return section(uint64(wire10.CodeSequence), wire10.List(items)) }
	long := strings.Repeat("é", 200)
	for _, c := range []struct {
		body                 []byte
		kind, encoding, text string
	}{
		{valueSection("Please pay invoice 17"), "string", "string", "Please pay invoice 17"},
		{valueSection(long), "string", "string", long},
		{valueSection(""), "string", "string", ""},
		{section(wire10.Symbol("amqp:amqp-value:*"), wire10.Symbol("s")), "symbol", "string", "s"},
		{valueSection([]byte(`{"a":1}`)), "binary", "string", `{"a":1}`},
		{valueSection([]byte{255, 0}), "binary", "base64", "/wA="},
		{valueSection(nil), "null", "json", "null"},
		{valueSection(math.NaN()), "double", "json", `"NaN"`},
		{valueSection(wire10.Timestamp(1500)), "timestamp", "json", `"1970-01-01T00:00:01.500Z"`},
		{valueSection(wire10.Map{{Key: int32(7), Value: wire10.Char('x')}}), "map", "json", `{"7":"x"}`},
		{valueSection(wire10.Described{Descriptor: wire10.Symbol("d"), Value: false}),
			"described", "json", `{"descriptor":"d","value":false}`},
		{valueSection(invoice), "map", "json",
			`{"id":18446744073709551615,"note":"<é>\n","lines":[-1,1.5,null,true,"/w==","` + long + `"]}`},
		{slices.Concat(sequence("a", int64(1)), sequence()), "sequence", "json", `[["a",1],[]]`},
	} {
		if got, want := decodeBody(c.body, false), (decodedBody{c.kind, c.text, c.encoding, false}); got == nil || *got != want {
			t.Errorf("%x: got %+v, want %+v", c.body, got, want)
		}
	}
}

func TestATruncatedAMQP10BodyShowsItsBeginning(t *testing.T) {
	sequence := section(uint64(wire10.CodeSequence), wire10.List{invoice})
	for _, body := range [][]byte{valueSection(strings.Repeat("é", 200)), valueSection(invoice), sequence} {
		whole := decodeBody(body, false).Text
		for n := 4; n < len(body); n++ {
			got := decodeBody(body[:n], true)
			if got == nil || !got.Truncated || !strings.HasPrefix(whole, got.Text) || len(got.Text) < n/2-20 {
				t.Fatalf("the first %d bytes of %s: %+v", n, whole, got)
			}
			if got := decodeBody(body[:n], false); got != nil {
				t.Fatalf("an invalid body of %d bytes was decoded as %+v", n, got)
			}
		}
	}
}

func TestDecodedBodiesAreLimited(t *testing.T) {
	properties, err := (&wire.Properties{Present: wire.HasType, Type: encodedBodyType}).Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	var found leader.BrowsePage
	for i, size := range []int{1, 2 * decodedBytesMax, 1} {
		body := valueSection(strings.Repeat("x", size))
		found.Messages = append(found.Messages, leader.Browsed{
			Number: uint64(i + 1), BodyBytes: len(body), Message: queue.Message{Properties: properties, Body: body},
		})
	}
	page := showPage(&found, false, false, "auto")
	if len(page.Messages) != 2 || page.Next == nil || *page.Next != 2 {
		t.Fatalf("the page has %d messages and continues at %v, want 2 and 2", len(page.Messages), page.Next)
	}
	if first := page.Messages[0]; first.Body.Text != "x" || first.Payload != "AFN3oQF4" {
		t.Errorf("got %+v, want the text beside the encoded payload", first)
	}
	if b := page.Messages[1].Body; !b.Truncated || len(b.Text) != decodedBytesMax {
		t.Errorf("the large body has %d bytes, truncated: %v", len(b.Text), b.Truncated)
	}
}

func FuzzDecodeBody(f *testing.F) {
	f.Add(valueSection(invoice), false)
	f.Add(valueSection(invoice)[:40], true)
	f.Add(section(uint64(wire10.CodeSequence), wire10.List{"a"}), false)
	f.Add([]byte("\x00Sw"+strings.Repeat("\xc0\xff\x01", 200)), true)
	f.Fuzz(func(t *testing.T, body []byte, truncated bool) {
		d := decodeBody(body, truncated)
		if d != nil && (!utf8.ValidString(d.Text) || (d.Encoding == "json" && !d.Truncated && !json.Valid([]byte(d.Text)))) {
			t.Errorf("%x gives invalid text: %+v", body, d)
		}
	})
}
