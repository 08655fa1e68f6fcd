package wire10

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	amqp "github.com/Azure/go-amqp"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestValuesAgreeWithGoAMQP(t *testing.T) {
	long := strings.Repeat("x", 300)
	pairs := [][2]any{
		{time.UnixMilli(1234).UTC(), Timestamp(1234)}, {amqp.UUID{1, 15: 2}, UUID{1, 15: 2}},
		{[]any{"a", long, nil}, List{"a", long, nil}}, {map[string]any{"k": []any{true}}, Map{{"k", List{true}}}},
		{[]int32{1, 1 << 20}, Array{Type: TypeInt, Items: []any{int32(1), int32(1 << 20)}}},
		{[]string{"a", long}, Array{Type: TypeString, Items: []any{"a", long}}},
		{[]bool{true, false}, Array{Type: TypeBool, Items: []any{true, false}}},
	}
	for _, v := range []any{
		true, uint8(1), uint16(2), uint32(0), uint32(3), uint32(1 << 20), uint64(0), uint64(4), uint64(1 << 40), int8(-1), int16(-2),
		int32(-3), int32(-1 << 20), int64(-4), int64(-1 << 40), float32(1.5), 2.5, "é", long, []byte{1}, []byte(long),
	} {
		pairs = append(pairs, [2]any{v, v})
	}
	for _, pair := range pairs {
		theirs, ours := pair[0], pair[1]
		if got, err := SectionValue(must((&amqp.Message{Value: theirs}).MarshalBinary())).Decode(); err != nil || !reflect.DeepEqual(got, ours) {
			t.Errorf("decoded %#v, %v, want %#v", got, err, ours)
		}
		var m amqp.Message
		err := m.UnmarshalBinary(section(CodeValue, ours))
		if at, ok := m.Value.(time.Time); ok {
			m.Value = at.UTC()
		}
		if err != nil || !reflect.DeepEqual(m.Value, theirs) {
			t.Errorf("go-amqp decoded %#v, %v, want %#v", m.Value, err, theirs)
		}
	}
}

func TestSectionsAgreeWithGoAMQP(t *testing.T) {
	s := must(ScanMessage(must((&amqp.Message{
		Header: &amqp.MessageHeader{Durable: true, Priority: 7, TTL: time.Second, FirstAcquirer: true, DeliveryCount: 2},
		Properties: &amqp.MessageProperties{
			MessageID: uint64(1), UserID: []byte("u"), To: new("to"), Subject: new("s"), ReplyTo: new("r"), CorrelationID: "c",
			ContentType: new("t"), ContentEncoding: new("e"), AbsoluteExpiryTime: new(time.UnixMilli(2)), CreationTime: new(time.UnixMilli(3)),
			GroupID: new("g"), GroupSequence: new(uint32(4)), ReplyToGroupID: new("rg"),
		},
		Annotations: amqp.Annotations{"x-a": 1}, Sequence: [][]any{{1}, {2}}, Footer: amqp.Annotations{"x-f": 1},
	}).MarshalBinary())))
	if got, want := must(ParseHeader(s.Header)), (Header{true, Some[uint8](7), Some[uint32](1000), true, 2}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	v := func(v any) Raw { return AppendValue(nil, v) }
	want := Properties{
		MessageID: v(uint64(1)), UserID: v([]byte("u")), To: v("to"), Subject: v("s"), ReplyTo: v("r"), CorrelationID: v("c"),
		ContentType: v(Symbol("t")), ContentEncoding: v(Symbol("e")), AbsoluteExpiryTime: v(Timestamp(2)), CreationTime: v(Timestamp(3)),
		GroupID: v("g"), GroupSequence: v(uint32(4)), ReplyToGroupID: v("rg"),
	}
	if got := must(ParseProperties(s.Properties)); !reflect.DeepEqual(got, want) || s.BodyKind != BodySequence || s.BodyCount != 2 {
		t.Errorf("got %+v in %+v", got, s)
	}
}

// TestPerformativesAgreeWithGoAMQP acts as a server for a go-amqp client, because go-amqp does not export its frame types.
func TestPerformativesAgreeWithGoAMQP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		defer server.Close()
		result := make(chan error, 1)
		go func() { result <- sendWithGoAMQP(t.Context(), client) }()
		r := NewReader(server, 4096)
		send := func(p Performative) { must(server.Write(AppendFrame(nil, 0, p))) }
		next := func() (Performative, []byte) {
			p, payload, err := Decode(must(r.Next()).Body)
			return must(p, err), payload
		}
		check := func(p Performative, ok bool) {
			t.Helper()
			if !ok {
				t.Errorf("got %+v", p)
			}
		}
		greet := func(header string) {
			got := make([]byte, len(header))
			must(io.ReadFull(server, got))
			check(nil, string(got) == header)
			must(server.Write(got))
		}
		greet(HeaderSASL)
		send(&SASLMechanisms{[]Symbol{"OTHER", "PLAIN"}})
		p, _ := next()
		check(p, reflect.DeepEqual(p, &SASLInit{Mechanism: "PLAIN", InitialResponse: []byte("\x00u\x00p")}))
		send(&SASLOutcome{})
		greet(HeaderAMQP)
		p, _ = next()
		open := p.(*Open)
		check(p, open.ContainerID == "c" && open.Hostname == "h" && open.MaxFrameSize == 4096 && open.ChannelMax == 9)
		send(&Open{ContainerID: "server", ChannelMax: 9})
		p, _ = next()
		check(p, p.(*Begin).HandleMax == 6)
		send(&Begin{RemoteChannel: Some[uint16](0), IncomingWindow: 9, OutgoingWindow: 9, HandleMax: 9})
		p, _ = next()
		attach := p.(*Attach)
		check(p, attach.Name == "n" && attach.Role == Sender && attach.Target.Address == Some("a") && attach.Target.Capabilities[0] == "queue")
		attach.Role = Receiver
		send(attach)
		send(&Flow{NextIncomingID: Some[uint32](0), IncomingWindow: 9, Handle: Some(attach.Handle), DeliveryCount: Some[uint32](0), LinkCredit: Some[uint32](1)})
		p, payload := next()
		check(p, bytes.Equal(payload, section(CodeData, []byte("body"))) && !p.(*Transfer).More)
		send(&Disposition{Role: Receiver, First: p.(*Transfer).DeliveryID.Value, Settled: true, State: Rejected{Errorf(NotAllowed, "no")}})
		if e, ok := errors.AsType[*amqp.Error](<-result); !ok || e.Condition != amqp.ErrCondNotAllowed || e.Description != "no" {
			t.Errorf("the client got %v", e)
		}
	})
}

func sendWithGoAMQP(ctx context.Context, socket net.Conn) error {
	conn := must(amqp.NewConn(ctx, socket, &amqp.ConnOptions{SASLType: amqp.SASLTypePlain("u", "p"), ContainerID: "c", HostName: "h", MaxFrameSize: 4096, MaxSessions: 9}))
	session := must(conn.NewSession(ctx, &amqp.SessionOptions{MaxLinks: 7}))
	sender := must(session.NewSender(ctx, "a", &amqp.SenderOptions{Name: "n", TargetCapabilities: []string{"queue"}}))
	return sender.Send(ctx, amqp.NewMessage([]byte("body")), nil)
}
