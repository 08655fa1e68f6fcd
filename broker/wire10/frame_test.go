package wire10

import (
	"bytes"
	"errors"
	"io"
	"math"
	"reflect"
	"testing"
	"testing/iotest"

	"pgregory.net/rapid"
)

// samples returns examples of every performative and delivery state. All fields are set to distinct values.
func samples() []Performative {
	u, m, e := Some[uint32], Map{{Symbol("k"), "v"}}, &Error{NotFound, "text", Map{{Symbol("i"), true}}}
	s := func(name Symbol) []Symbol { return []Symbol{name, "z"} }
	all := []Performative{
		&Open{"c", "h", 512, 2, 3, s("a"), s("b"), s("c"), s("d"), m},
		&Begin{Some[uint16](1), 2, 3, 4, 5, s("a"), s("b"), m},
		&Attach{"n", 1, Receiver, SenderMixed, ReceiverSecond,
			&Source{Some("s"), 1, ExpiryNever, 3, true, m, DistributionCopy, Map{{Symbol("f"), Described{uint64(9), "x"}}}, Released{}, s("a"), s("b")},
			&Target{Some(""), 2, ExpiryLinkDetach, 4, true, m, s("c")}, nil, Map{}, true, u(0), 5, s("d"), s("e"), m},
		&Attach{Coordinator: &Coordinator{s(LocalTransactions)}},
		&Flow{u(1), 2, 3, 4, u(5), u(6), u(7), u(8), true, false, m},
		&Transfer{1, u(2), []byte{}, u(3), true, false, Some(ReceiverFirst), Accepted{}, false, true, false},
		&Detach{1, true, e}, &End{e}, &Close{e}, &Close{},
		&SASLMechanisms{s("PLAIN")}, &SASLInit{"PLAIN", []byte{}, "h"}, &SASLChallenge{[]byte{}}, &SASLResponse{[]byte{1}}, &SASLOutcome{SASLAuth, []byte{2}},
	}
	for _, state := range []DeliveryState{
		nil, Accepted{}, Released{}, Rejected{e}, Rejected{}, Modified{true, false, m}, Received{1, 2}, Declared{[]byte{1}},
		TransactionalState{[]byte{1}, Modified{UndeliverableHere: true}},
	} {
		all = append(all, &Disposition{Receiver, 1, u(2), true, state, true})
	}
	return all
}

func TestFramesRoundTrip(t *testing.T) {
	for _, want := range samples() {
		b := AppendFrame(nil, 258, want)
		f, n, err := ParseFrame(b, 1024)
		if err != nil || n != len(b) || f.Channel != 258 || (f.Type == FrameSASL) != (want.Code() >= CodeSASLMechanisms) {
			t.Fatalf("%T: got %+v, %d, %v", want, f, n, err)
		}
		if got, _, err := Decode(f.Body); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v, want %+v", got, err, want)
		}
	}
}

func TestTransfersAndFlowsRoundTrip(t *testing.T) {
	var d Decoder // reuse the decoder to detect fields left over from an earlier frame
	rapid.Check(t, func(t *rapid.T) {
		flag := func() bool { return rapid.Bool().Draw(t, "flag") }
		n := func() uint32 { return rapid.Uint32().Draw(t, "number") }
		o := func() (v Optional[uint32]) {
			if flag() {
				v = Some(n())
			}
			return v
		}
		transfer := &Transfer{Handle: n(), DeliveryID: o(), MessageFormat: o(), Settled: flag(), More: flag(), Resume: flag(), Aborted: flag(), Batchable: flag()}
		for _, want := range []Performative{transfer, &Flow{o(), n(), n(), n(), o(), o(), o(), o(), flag(), flag(), nil}, &Disposition{Role(flag()), n(), o(), flag(), nil, flag()}} {
			if got, _, err := d.Decode(want.Append(nil)); err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("got %+v, %v, want %+v", got, err, want)
			}
		}
		size := len(transfer.Append(nil))
		if transfer.More = !transfer.More; len(transfer.Append(nil)) != size {
			t.Fatal("the size of a transfer depends on More")
		}
	})
}

func of(descriptor any, fields ...any) Described {
	if code, ok := descriptor.(int); ok {
		descriptor = uint64(code)
	}
	return Described{descriptor, List(fields)}
}

func TestDefaultsAndSymbolicDescriptors(t *testing.T) {
	zero := uint32(0)
	for _, c := range []struct {
		in   Described
		want Performative
	}{
		{of(Symbol("amqp:open:list"), "", nil, nil, nil, nil, Symbol("en")),
			&Open{MaxFrameSize: math.MaxUint32, ChannelMax: math.MaxUint16, OutgoingLocales: []Symbol{"en"}}},
		{of(CodeBegin, nil, zero, zero, zero), &Begin{HandleMax: math.MaxUint32}},
		{of(CodeAttach, "", zero, false, nil, nil, of(Symbol("amqp:source:list")), of(CodeTarget)),
			&Attach{SenderSettleMode: SenderMixed, Source: &Source{ExpiryPolicy: ExpirySessionEnd}, Target: &Target{ExpiryPolicy: ExpirySessionEnd}}},
		{of(CodeEnd, nil, "a field of a later version"), &End{}},
	} {
		if got, _, err := Decode(AppendValue(nil, c.in)); err != nil || !reflect.DeepEqual(got, c.want) {
			t.Errorf("got %+v, %v, want %+v", got, err, c.want)
		}
	}
}

func TestInvalidPerformativesAreRefused(t *testing.T) {
	zero := uint32(0)
	for condition, cases := range map[Symbol][]any{
		InvalidField: {
			of(CodeOpen), of(CodeBegin, nil, zero, zero), of(CodeAttach, "n", zero), of(CodeFlow, zero, nil, zero, zero), of(CodeTransfer),
			of(CodeDisposition, true), of(CodeDetach), of(CodeClose, of(CodeError)), of(CodeSASLInit), of(CodeSASLOutcome),
			of(CodeTransfer, zero, zero, make([]byte, MaxDeliveryTag+1)), of(CodeDisposition, true, zero, nil, nil, of(CodeTransactionalState)),
		},
		DecodeError: {
			nil, List{}, of(0x19), of(CodeHeader), of(Symbol("other")), Described{uint64(CodeClose), Map{}},
			of(CodeOpen, "\xff"), of(CodeOpen, true), of(CodeDetach, int32(1)), of(CodeDetach, uint64(1<<32)), of(CodeClose, of(CodeAccepted)),
			of(CodeAttach, "n", zero, true, uint8(3)), of(CodeAttach, "n", zero, true, nil, nil, of(CodeTarget)), of(CodeSASLMechanisms, List{}),
			of(CodeDisposition, true, zero, nil, nil, TransactionalState{Outcome: Received{}}),
			Raw(append(new(Close).Append(nil), 0)),
		},
	} {
		for _, in := range cases {
			if p, _, err := Decode(AppendValue(nil, in)); p != nil || !hasCondition(err, condition) {
				t.Errorf("%+v: got %+v, %v, want %s", in, p, err, condition)
			}
		}
	}
}

func TestTransactionRequests(t *testing.T) {
	for _, want := range []any{&Declare{}, &Declare{"global"}, &Discharge{[]byte{1}, true}} {
		if got, err := DecodeControl(AppendValue(nil, want)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v, want %+v", got, err, want)
		}
	}
	for _, in := range []any{nil, of(CodeDischarge), Accepted{}} {
		if got, err := DecodeControl(AppendValue(nil, in)); err == nil {
			t.Errorf("%+v: got %+v", in, got)
		}
	}
}

func TestReader(t *testing.T) {
	payload := bytes.Repeat([]byte("payload"), 2000)
	stream := AppendFrame(AppendFrame(unhex("0000000c 03 00 0000 ffffffff"), 0, nil), 1, &Transfer{}, payload)
	r := NewReader(iotest.HalfReader(bytes.NewReader(stream)), 1<<20)
	for range 2 {
		if f, err := r.Next(); err != nil || len(f.Body) > 0 {
			t.Fatalf("got %+v, %v, want a heartbeat", f, err)
		}
	}
	f, _ := r.Next()
	if _, got, err := Decode(f.Body); err != nil || !bytes.Equal(got, payload) {
		t.Errorf("got %d bytes, %v", len(got), err)
	}
	if _, err := r.Next(); err != io.EOF {
		t.Errorf("at the end: %v", err)
	}

	r = NewReader(bytes.NewReader(unhex("7fffffff 02 00 0000")), math.MaxUint32)
	if _, err := r.Next(); !errors.Is(err, io.ErrUnexpectedEOF) || cap(r.buf) > MinMaxFrameSize {
		t.Errorf("a header alone: %v, with a buffer of %d bytes", err, cap(r.buf))
	}
	for _, header := range []string{"00000201 02 00 0000", "00000007 02 00 0000", "00000008 01 00 0000", "00000008 03 00 0000", "00000008 02 02 0000"} {
		if _, err := NewReader(bytes.NewReader(unhex(header)), 512).Next(); !hasCondition(err, FramingError) {
			t.Errorf("%s: got %v", header, err)
		}
	}
}

func TestTheMessagePathDoesNotAllocate(t *testing.T) {
	message, buf := sampleMessage(), make([]byte, 0, 1024)
	var d Decoder
	allocations := testing.AllocsPerRun(10, func() {
		for _, b := range [...][]byte{
			(&Transfer{DeliveryID: Some[uint32](1), DeliveryTag: message[:8]}).Append(buf[:0]),
			(&Flow{Handle: Some[uint32](1), Drain: true}).Append(buf[100:100]),
			(&Disposition{Settled: true, State: Accepted{}}).Append(buf[200:200]),
		} {
			if _, _, err := d.Decode(b); err != nil {
				t.Fatal(err)
			}
		}
		s, err := ScanMessage(message)
		h, _ := ParseHeader(s.Header)
		p, _ := ParseProperties(s.Properties)
		p.Append(h.Append(buf[:0]))
		if _, ok := SectionValue(s.ApplicationProperties).Lookup("key"); !ok {
			t.Fatal(err)
		}
	})
	if allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
}

func FuzzFrame(f *testing.F) {
	for _, p := range samples() {
		f.Add(AppendFrame(nil, 0, p))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		frame, n, _ := ParseFrame(b, 4096)
		if read, err := NewReader(bytes.NewReader(b), 4096).Next(); (err == nil) != (n > 0) || !bytes.Equal(read.Body, frame.Body) {
			t.Fatalf("ParseFrame returns %d bytes, and Reader %v", n, err)
		}
		p, _, err := Decode(b[min(len(b), FrameHeaderSize):]) // ignore the frame header, so that mutations reach the decoder
		if err != nil {
			return
		}
		if _, rest, err := Split(p.Append(nil)); err != nil || len(rest) > 0 {
			t.Fatalf("%+v is encoded wrongly: %v", p, err)
		}
	})
}
