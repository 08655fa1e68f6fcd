package message

import (
	"bytes"
	"reflect"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

func TestInterceptorsLeaveUnrelatedPropertiesUnchanged(t *testing.T) {
	now := time.UnixMilli(1_700_000_000_123)
	for flags := wire.PropertyFlags(0); flags < 1<<14; flags += 37 { // tests every 37th combination of the 14 properties
		in := wire.Properties{Present: flags << 2}
		for flag, set := range map[wire.PropertyFlags]func(){
			wire.HasContentType: func() { in.ContentType = "a" }, wire.HasMessageID: func() { in.MessageID = "bb" },
			wire.HasTimestamp: func() { in.Timestamp = time.Unix(7, 0) }, wire.HasType: func() { in.Type = "ccc" },
			wire.HasClusterID: func() { in.ClusterID = "d" },
			wire.HasHeaders:   func() { in.Headers = wire.Table{"z": int8(1), receivedTime: "mine", routedBy: "me"} },
		} {
			if in.Present&flag != 0 {
				set()
			}
		}
		encoded, err := in.Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, mode := range []Mode{Keep, Overwrite} {
			original := bytes.Clone(encoded)
			out, err := Interceptors{Timestamp: mode, RoutingNode: mode}.Received(encoded, "n1", now)
			if err != nil || !bytes.Equal(encoded, original) {
				t.Fatalf("flags %x: the input has changed, or: %v", in.Present, err)
			}
			want, _ := wire.ParseProperties(encoded)
			if want.Present&wire.HasHeaders == 0 {
				want.Headers = wire.Table{}
			}
			if mode == Overwrite || want.Present&wire.HasHeaders == 0 {
				want.Headers[receivedTime], want.Headers[routedBy] = now.UnixMilli(), "n1"
			}
			if mode == Overwrite || want.Present&wire.HasTimestamp == 0 {
				want.Timestamp = time.Unix(now.Unix(), 0)
			}
			want.Present |= wire.HasHeaders | wire.HasTimestamp
			got, err := wire.ParseProperties(out)
			got.Timestamp, want.Timestamp = got.Timestamp.UTC(), want.Timestamp.UTC()
			if err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("mode %d: got %+v, want %+v: %v", mode, got, want, err)
			}
		}
	}
}

func TestOverwritingAHeaderRemovesItsDuplicatesAndKeepsOthersInOrder(t *testing.T) {
	properties := func(entries ...wire.Entry) []byte {
		b, err := wire.JoinTable([]byte{0x20, 0}, entries)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	z, a := wire.Entry{Key: "z", Value: []byte{'t', 7}}, wire.Entry{Key: "a", Value: []byte{'V'}}
	forged, genuine := wire.Entry{Key: routedBy, Value: wire.AppendLongstr(nil, "me")}, wire.Entry{Key: routedBy, Value: wire.AppendLongstr(nil, "n1")}
	got, err := Interceptors{RoutingNode: Overwrite}.Received(properties(forged, z, forged, a), "n1", time.Time{})
	if want := properties(z, a, genuine); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %q, want %q: %v", got, want, err)
	}
}

func TestSentTimeHeaderIsOmittedIfItExceedsTheSizeLimit(t *testing.T) {
	none, now := []byte{0, 0}, time.UnixMilli(5)
	if v, _ := Stored(WithSentTime(none, now, 100)).Header(sentTime); v != int64(5) {
		t.Errorf("the header is %v", v)
	}
	if got := WithSentTime(none, now, 10); !bytes.Equal(got, none) {
		t.Errorf("got %q", got)
	}
}
