package packet

import (
	"bytes"
	"encoding/hex"
	"errors"
	"reflect"
	"strings"
	"testing"
)

func unhex(t testing.TB, s string) []byte {
	b, err := hex.DecodeString(strings.ReplaceAll(s, " ", ""))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

var errIncomplete = errors.New("incomplete packet")

// recode parses the first packet of b and encodes it again.
func recode(v Version, b []byte) (value any, encoded []byte, err error) {
	h, ok, err := ParseHeader(v, b)
	if err != nil {
		return nil, nil, err
	}
	if !ok || h.PacketSize() > len(b) {
		return nil, nil, errIncomplete
	}
	body := b[h.Size:h.PacketSize()]
	var p interface{ Append([]byte, Version) []byte }
	switch h.Type {
	case CONNECT:
		c := new(Connect)
		if err := c.Parse(body); err != nil {
			return nil, nil, err
		}
		return c, c.Append(nil), nil
	case PINGREQ, PINGRESP:
		return h.Type, AppendPing(nil, h.Type), nil
	case CONNACK:
		c := new(Connack)
		p, err = c, c.Parse(v, body)
	case PUBLISH:
		c := new(Publish)
		p, err = c, c.Parse(v, h.Flags, body)
	case SUBSCRIBE, UNSUBSCRIBE:
		c := new(Subscribe)
		p, err = c, c.Parse(v, h.Type, body)
	case SUBACK, UNSUBACK:
		c := new(Suback)
		p, err = c, c.Parse(v, h.Type, body)
	case DISCONNECT, AUTH:
		c := new(Control)
		p, err = c, c.Parse(v, h.Type, body)
	default:
		c := new(Ack)
		p, err = c, c.Parse(v, h.Type, body)
	}
	if err != nil {
		return nil, nil, err
	}
	return p, p.Append(nil, v), nil
}

// golden holds client packets captured from mosquitto_pub and mosquitto_sub 2.0.11, followed by server packets.
var golden = []struct {
	version Version
	bytes   string
	want    any
}{
	{V31, "101f00064d514973647003c2003c00037075620004757365720006736563726574",
		&Connect{Version: V31, CleanStart: true, KeepAlive: 60, ClientID: "pub", HasUser: true, HasPassword: true, User: "user", Password: "secret"}},
	{V31, "330c0003612f62000168656c6c6f", &Publish{QoS: 1, Retain: true, Topic: []byte("a/b"), ID: 1, Payload: []byte("hello")}},
	{V311, "101a00044d515454042c001e00037375620004676f6e650003627965",
		&Connect{Version: V311, KeepAlive: 30, ClientID: "sub", Will: &Will{Topic: "gone", QoS: 1, Retain: true, Payload: []byte("bye")}}},
	{V311, "820800010003612f2b02", &Subscribe{Type: SUBSCRIBE, ID: 1, Filters: []Filter{{"a/+", 2}}}},
	{V5, "101800044d5154540502003c08110000000a2100140003707562", &Connect{
		Version: V5, CleanStart: true, KeepAlive: 60, ClientID: "pub",
		Properties: Properties{}.AppendNumber(SessionExpiry, 10).AppendNumber(ReceiveMaximum, 20),
	}},
	{V5, "34260003612f620001192600016b00017603000a746578742f706c61696e020000003c68656c6c6f", &Publish{
		QoS: 2, Topic: []byte("a/b"), ID: 1, Payload: []byte("hello"),
		Properties: Properties{}.AppendUser("k", "v").AppendString(ContentType, "text/plain").AppendNumber(MessageExpiry, 60),
	}},
	{V5, "82130001030bac02000a2473686172652f672f2309", &Subscribe{
		Type: SUBSCRIBE, ID: 1, Filters: []Filter{{"$share/g/#", 1 | RetainAsPublished}},
		Properties: Properties{}.AppendNumber(SubscriptionIdentifier, 300),
	}},

	{V311, "2002 00 04", &Connack{Reason: BadUserNameOrPassword}},
	{V5, "2003 01 00 00", &Connack{SessionPresent: true}},
	{V311, "6202 0007", &Ack{Type: PUBREL, ID: 7}},
	{V5, "4003 0007 10", &Ack{Type: PUBACK, ID: 7, Reason: NoMatchingSubscribers}},
	{V311, "9004 0001 02 80", &Suback{Type: SUBACK, ID: 1, Reasons: []Reason{2, UnspecifiedError}}},
	{V311, "b002 0001", &Suback{Type: UNSUBACK, ID: 1}},
	{V5, "b004 0001 00 11", &Suback{Type: UNSUBACK, ID: 1, Reasons: []Reason{NoSubscriptionExisted}}},
	{V5, "e006 8e 04 1f000178", &Control{Type: DISCONNECT, Reason: SessionTakenOver, Properties: Properties{}.AppendString(ReasonString, "x")}},
	{V5, "f000", &Control{Type: AUTH}},
	{V311, "d000", PINGRESP},
}

func TestGoldenPackets(t *testing.T) {
	for _, g := range golden {
		in := unhex(t, g.bytes)
		got, out, err := recode(g.version, in)
		if err != nil || !reflect.DeepEqual(got, g.want) || !bytes.Equal(out, in) {
			t.Errorf("%s:\n got %+v, %x, %v\nwant %+v", g.bytes, got, out, err, g.want)
		}
		for n := range len(in) {
			if _, _, err := recode(g.version, in[:n]); err != errIncomplete {
				t.Errorf("the first %d bytes of %s: %v", n, g.bytes, err)
			}
		}
	}
}

var invalid = []struct {
	name    string
	version Version
	bytes   string
	want    Reason
}{
	{"type 0", V5, "0000", MalformedPacket},
	{"AUTH before 5.0", V311, "f000", MalformedPacket},
	{"reserved flags", V311, "8006 0001 000161 00", MalformedPacket},
	{"length of five bytes", V311, "30 ffffffff7f", MalformedPacket},
	{"length with padding", V5, "c0 8000", MalformedPacket},
	{"PINGREQ with a body", V311, "c001 00", MalformedPacket},
	{"protocol name", 0, "100c 00044d515458 04 02 0000 0000", MalformedPacket},
	{"protocol level", 0, "100c 00044d515454 06 02 0000 0000", UnsupportedProtocolVersion},
	{"reserved connect flag", 0, "100c 00044d515454 04 03 0000 0000", MalformedPacket},
	{"will QoS without a will", 0, "100c 00044d515454 04 0a 0000 0000", MalformedPacket},
	{"wildcard in the will topic", 0, "1011 00044d515454 04 06 0000 0000 000123 0000", TopicNameInvalid},
	{"trailing bytes", 0, "100d 00044d515454 04 02 0000 0000 00", MalformedPacket},
	{"Receive Maximum 0", 0, "1010 00044d515454 05 02 0000 03210000 0000", ProtocolError},
	{"authentication data without a method", 0, "1010 00044d515454 05 02 0000 03160000 0000", ProtocolError},
	{"QoS 3", V311, "3605 000161 0001", MalformedPacket},
	{"DUP with QoS 0", V311, "3803 000161", MalformedPacket},
	{"packet identifier 0", V311, "3205 000161 0000", ProtocolError},
	{"wildcard in a topic", V311, "3003 00012b", TopicNameInvalid},
	{"empty topic", V5, "3003 0000 00", ProtocolError},
	{"NUL", V311, "3003 000100", MalformedPacket},
	{"surrogate", V311, "3005 0003eda080", MalformedPacket},
	{"field longer than the packet", V311, "3003 ffff61", MalformedPacket},
	{"unknown property", V5, "3006 000161 02 7f00", MalformedPacket},
	{"misplaced property", V5, "3007 000161 03 210001", MalformedPacket},
	{"repeated property", V5, "3008 000161 04 0100 0100", ProtocolError},
	{"flag above 1", V5, "3006 000161 02 0102", ProtocolError},
	{"Topic Alias 0", V5, "3007 000161 03 230000", TopicAliasInvalid},
	{"wildcard in a response topic", V5, "3008 000161 04 08000123", ProtocolError},
	{"reason code of another packet", V5, "4003 0001 8e", ProtocolError},
	{"reason code before 5.0", V311, "4003 0001 00", MalformedPacket},
	{"no filter", V311, "8202 0001", ProtocolError},
	{"option before 5.0", V311, "8206 0001 000161 04", MalformedPacket},
	{"Retain Handling 3", V5, "8207 0001 00 000161 30", ProtocolError},
	{"subscription identifier 0", V5, "8209 0001 020b00 000161 00", ProtocolError},
}

func TestInvalidPackets(t *testing.T) {
	for _, tc := range invalid {
		_, _, err := recode(tc.version, unhex(t, tc.bytes))
		if e, ok := errors.AsType[*Error](err); !ok || e.Reason != tc.want {
			t.Errorf("%s: got %#v, want reason %v", tc.name, err, tc.want)
		}
	}
}

func TestPublishAndAckDoNotAllocate(t *testing.T) {
	in, out := unhex(t, golden[5].bytes), make([]byte, 0, 256)
	allocs := testing.AllocsPerRun(10, func() {
		var p Publish
		var a Ack
		h, _, _ := ParseHeader(V5, in)
		if p.Parse(V5, h.Flags, in[h.Size:]) != nil || p.Properties.Number(MessageExpiry, 0) != 60 || a.Parse(V5, PUBACK, in[7:9]) != nil {
			t.Fatal("parsing failed")
		}
		a.Append(p.Append(out, V5), V5)
	})
	if allocs != 0 {
		t.Errorf("%v allocations", allocs)
	}
}

func FuzzPacket(f *testing.F) {
	for _, g := range golden {
		f.Add(uint8(g.version), unhex(f, g.bytes))
	}
	for _, tc := range invalid {
		f.Add(uint8(tc.version), unhex(f, tc.bytes))
	}
	f.Fuzz(func(t *testing.T, level uint8, in []byte) {
		v := V31 + Version(level%3)
		first, out, err := recode(v, in)
		if err != nil {
			if _, ok := errors.AsType[*Error](err); !ok && err != errIncomplete {
				t.Fatalf("%x: error without a reason code: %v", in, err)
			}
			return
		}
		if second, _, err := recode(v, out); err != nil || !reflect.DeepEqual(first, second) {
			t.Fatalf("%x is %+v, which was encoded as %x: %+v, %v", in, first, out, second, err)
		}
		if p, ok := first.(*Publish); ok && p.Size(v) != len(out) {
			t.Fatalf("Size is %d for %x", p.Size(v), out)
		}
	})
}
