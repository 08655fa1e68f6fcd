package message

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

func encode(tb testing.TB, p wire.Properties) []byte {
	tb.Helper()
	encoded, err := p.Append(nil)
	if err != nil {
		tb.Fatal(err)
	}
	return encoded
}

func withHeaders(tb testing.TB, headers wire.Table) []byte {
	return encode(tb, wire.Properties{Present: wire.HasHeaders | wire.HasMessageID, Headers: headers, MessageID: "id"})
}

func TestTTL(t *testing.T) {
	for _, test := range []struct {
		expiration string
		want       time.Duration
		reason     string
	}{
		{"0", 0, ""},
		{"-0", 0, ""},
		{"+15", 15 * time.Millisecond, ""},
		{"315360000000", maxExpiration * time.Millisecond, ""},
		{"315360000001", 0, "{value_too_large,315360000001}"},
		{"99999999999999999999", 0, "{value_too_large,99999999999999999999}"},
		{"-01", 0, "{value_negative,-1}"},
		{"", 0, "no_integer"},
		{"1s", 0, `{leftover_string,"s"}`},
	} {
		ttl, ok, err := Stored(encode(t, wire.Properties{Present: wire.HasExpiration, Expiration: test.expiration})).TTL()
		rejected := errors.Is(err, topology.ErrPreconditionFailed) && strings.HasSuffix(err.Error(), test.reason)
		if valid := test.reason == ""; ttl != test.want || ok != valid || rejected == valid {
			t.Errorf("%+v: got %v, %v, %v", test, ttl, ok, err)
		}
	}
}

func TestRoutingKeys(t *testing.T) {
	v := Stored(withHeaders(t, wire.Table{"CC": []any{"a", int32(1), "b"}, "BCC": "c"}))
	if keys, ok, err := v.RoutingKeys("CC"); !slices.Equal(keys, []string{"a", "b"}) || !ok || err != nil {
		t.Errorf("array: %q, %v, %v", keys, ok, err)
	}
	if _, _, err := v.RoutingKeys("BCC"); !errors.Is(err, topology.ErrPreconditionFailed) {
		t.Errorf("string: %v", err)
	}
	if _, ok, err := v.RoutingKeys("absent"); ok || err != nil {
		t.Errorf("absent: %v, %v", ok, err)
	}
}

func TestStoredMessagePropertiesAreTreatedAsEmptyIfTheyAreTruncated(t *testing.T) {
	truncated := withHeaders(t, wire.Table{"a": "b"})[:5]
	if _, err := Parse(truncated); err == nil {
		t.Error("Parse accepted truncated properties")
	}
	v := Stored(truncated)
	if _, ok := v.Property("message_id"); ok || v.NeedsChecks() || v.HasHeaders() || v.HasTimestamp() || v.Headers() != nil {
		t.Errorf("view is not empty: %+v", v)
	}
}

func TestAnnotations(t *testing.T) {
	original := withHeaders(t, wire.Table{"a": "b"})
	without, err := WithoutHeader(WithStreamOffset(original, 7), "a")
	if err != nil {
		t.Fatal(err)
	}
	for i, test := range []struct {
		got  []byte
		want topology.Arguments
	}{
		{WithDeliveryCounts(original, 2, 0), topology.Arguments{"a": "b", "x-acquired-count": int64(2)}},
		{WithDeliveryCounts(original, 2, 1), topology.Arguments{"a": "b", "x-acquired-count": int64(2), "x-delivery-count": int64(1)}},
		{without, topology.Arguments{StreamOffset: int64(7)}},
	} {
		v := Stored(test.got)
		if id, _ := v.Property("message_id"); id != "id" || !reflect.DeepEqual(v.Headers(), test.want) {
			t.Errorf("case %d: message ID %q and headers %v, want %v", i, id, v.Headers(), test.want)
		}
	}
}

// Annotating never changes its input, and keeps valid properties valid.
func FuzzAnnotate(f *testing.F) {
	f.Add([]byte{0, 0})
	f.Add(withHeaders(f, wire.Table{"CC": []any{"a"}, StreamOffset: "x"}))
	f.Add(encode(f, wire.Properties{Present: wire.HasExpiration | wire.HasReplyTo, Expiration: "10", ReplyTo: "q"}))
	f.Fuzz(func(t *testing.T, properties []byte) {
		input := bytes.Clone(properties)
		before, invalid := Parse(properties)
		if ttl, _, _ := before.TTL(); ttl < 0 {
			t.Errorf("negative TTL %v", ttl)
		}
		before.RoutingKeys("CC")
		annotated, err := WithReplyTo(WithStreamOffset(WithDeliveryCounts(properties, 1, 1), 7), "reply")
		if !bytes.Equal(properties, input) {
			t.Fatal("the input was changed")
		}
		if invalid != nil || before.ExceedsTableEntries() {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		after, err := Parse(annotated)
		if offset, _ := after.Header(StreamOffset); err != nil || offset != int64(7) || string(after.ReplyTo) != "reply" {
			t.Fatalf("offset %v, reply-to %q, error %v", offset, after.ReplyTo, err)
		}
		if !bytes.Equal(after.Expiration, before.Expiration) || !bytes.Equal(after.UserID, before.UserID) || after.Timestamp != before.Timestamp {
			t.Errorf("other properties changed: %+v became %+v", before, after)
		}
	})
}
