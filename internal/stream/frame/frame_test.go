package frame

import (
	"bytes"
	"encoding/hex"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"
)

// layouts has the payload of every command, written by hand from RabbitMQ's codec. The correlation ID is 7.
var layouts = []struct {
	hex     string
	command Command
}{
	{"0001 0001 00000007 03 000172 000173", &DeclarePublisher{3, "r", "s"}},
	{"8001 0001 00000007 0011", &Response{KeyDeclarePublisher, PreconditionFailed}},
	{"0002 0001 03 00000001 0000000000000009 00000001 61", &Publish{1, 3, 1, unhex("0000000000000009 00000001 61")}},
	{"0002 0002 03 00000001 0000000000000009 ffff 00000000", &Publish{2, 3, 1, unhex("0000000000000009 ffff 00000000")}},
	{"0003 0001 03 00000001 0000000000000009", &PublishConfirm{3, []uint64{9}}},
	{"0004 0001 03 00000001 0000000000000009 0012", &PublishError{3, []Failure{{9, NoPublisher}}}},
	{"0005 0001 00000007 000172 000173", &QueryPublisherSequence{"r", "s"}},
	{"8005 0001 00000007 0001 0000000000000009", &QueryPublisherSequenceResponse{OK, 9}},
	{"0006 0001 00000007 03", &DeletePublisher{3}},
	{"0007 0001 00000007 03 000173 0001 000a", &Subscribe{3, "s", OffsetSpec{Type: OffsetFirst}, 10, nil}},
	{"0007 0001 00000007 03 000173 0005 ffffffffffffffff 000a 00000001 00016b 000176",
		&Subscribe{3, "s", OffsetSpec{Type: OffsetTimestamp, Timestamp: -1}, 10, map[string]string{"k": "v"}}},
	{"0008 0002 03 0000000000000006 5000 0001 00000001 0000000000000004 0000000000000001 0000000000000005 " +
		"2144df1c 00000004 00000018 00000000 00000000", &Deliver{2, 3, 6, 0, 1, 1, 4, 5, unhex("00000000"), nil, 24}},
	{"0009 0001 03 ffff", &Credit{3, -1}},
	{"8009 0001 0004 03", &CreditResponse{NoSubscription, 3}},
	{"000a 0001 000172 000173 0000000000000009", &StoreOffset{"r", "s", 9}},
	{"000b 0001 00000007 000172 000173", &QueryOffset{"r", "s"}},
	{"800b 0001 00000007 0013 0000000000000000", &QueryOffsetResponse{NoOffset, 0}},
	{"000c 0001 00000007 03", &Unsubscribe{3}},
	{"000d 0001 00000007 000173 00000000", &Create{"s", nil}},
	{"000e 0001 00000007 000173", &Delete{"s"}},
	{"000f 0001 00000007 00000001 000173", &Metadata{[]string{"s"}}},
	{"800f 0001 00000007 00000001 0000 000168 000015b0 00000001 000173 0001 ffff 00000001 0000",
		&MetadataResponse{[]Broker{{0, "h", 5552}}, []StreamMetadata{{"s", OK, NoLeader, []uint16{0}}}}},
	{"0010 0001 0006 000173", &MetadataUpdate{Unavailable, "s"}},
	{"0011 0001 00000007 00000001 00016b 000176", &PeerProperties{map[string]string{"k": "v"}}},
	{"8011 0001 00000007 0001 00000000", &PeerPropertiesResponse{OK, nil}},
	{"0012 0001 00000007", &SaslHandshake{}},
	{"8012 0001 00000007 0001 00000001 00016d", &SaslHandshakeResponse{OK, []string{"m"}}},
	{"0013 0001 00000007 00016d 00000001 61", &SaslAuthenticate{"m", []byte("a")}},
	{"0013 0001 00000007 00016d ffffffff", &SaslAuthenticate{"m", nil}},
	{"8013 0001 00000007 0015", &SaslAuthenticateResponse{UserChanged, ""}},
	{"0014 0001 00100000 0000003c", &Tune{1 << 20, 60}},
	{"0015 0001 00000007 00012f", &Open{"/"}},
	{"8015 0001 00000007 000c 00000000", &OpenResponse{VHostRefused, nil}},
	{"0016 0001 00000007 000d 000178", &Close{UnknownFrame, "x"}},
	{"0017 0001", &Heartbeat{}},
	{"0018 0001 00000007 00016b 000173", &Route{"k", "s"}},
	{"8018 0001 00000007 0001 00000000", &RouteResponse{OK, nil}},
	{"0019 0001 00000007 000173", &Partitions{"s"}},
	{"8019 0001 00000007 0001 00000001 000170", &PartitionsResponse{OK, []string{"p"}}},
	{"001a 0001 00000007 03 01", &ConsumerUpdate{3, true}},
	{"801a 0001 00000007 0001 0004 0000000000000009", &ConsumerUpdateResponse{OK, OffsetSpec{Type: OffsetAbsolute, Offset: 9}}},
	{"001b 0001 00000007 00000001 0008 0001 0002", &ExchangeCommandVersions{[]CommandVersion{{KeyDeliver, 1, 2}}}},
	{"801b 0001 00000007 0001 00000000", &ExchangeCommandVersionsResponse{OK, nil}},
	{"001c 0001 00000007 000173", &StreamStats{"s"}},
	{"801c 0001 00000007 0001 00000001 00016b ffffffffffffffff", &StreamStatsResponse{OK, map[string]int64{"k": -1}}},
	{"001d 0001 00000007 000173 00000001 000170 00000001 00016b 00000000", &CreateSuperStream{"s", []string{"p"}, []string{"k"}, nil}},
	{"001e 0001 00000007 000173", &DeleteSuperStream{"s"}},
	{"001f 0001 00000007 000173 0002", &ResolveOffsetSpec{"s", OffsetSpec{Type: OffsetLast}, nil}},
	{"801f 0001 00000007 0001 0004 0000000000000009", &ResolveOffsetSpecResponse{OK, OffsetSpec{Type: OffsetAbsolute, Offset: 9}}},
}

func unhex(text string) []byte {
	b, err := hex.DecodeString(strings.ReplaceAll(text, " ", ""))
	if err != nil {
		panic(err)
	}
	return b
}

func TestCommandsHaveRabbitMQsLayout(t *testing.T) {
	for _, l := range layouts {
		payload, err := Read(bytes.NewReader(Append(nil, 7, l.command)), nil, 100)
		if err != nil || !bytes.Equal(payload, unhex(l.hex)) {
			t.Errorf("%v: encoded as %x, %v; want %s", l.command.Key(), payload, err, l.hex)
		}
		_, got, err := Parse(unhex(l.hex))
		if err != nil || !reflect.DeepEqual(got, l.command) {
			t.Errorf("Parse(%s) = %+v, %v; want %+v", l.hex, got, err, l.command)
		}
	}
}

func TestInvalidPayloadsAreRefused(t *testing.T) {
	for name, c := range map[string]struct {
		hex  string
		want error
	}{
		"empty":               {"", ErrMalformed},
		"unknown key":         {"0063 0001", ErrUnknown},
		"unknown version":     {"0017 0002", ErrUnknown},
		"trailing byte":       {"0017 0001 00", ErrMalformed},
		"truncated string":    {"000e 0001 00000007 000573", ErrMalformed},
		"count beyond input":  {"0003 0001 03 7fffffff", ErrMalformed},
		"too many elements":   {"000f 0001 00000007 00004001" + strings.Repeat("0000", MaxElements+1), ErrMalformed},
		"unknown offset type": {"001f 0001 00000007 000173 0006", ErrMalformed},
		"truncated entry":     {"0002 0001 03 00000001 0000000000000009 00000002 61", ErrMalformed},
		"wrong checksum":      {"0008 0001 03 5000" + strings.Repeat("00", 30) + "00000001" + strings.Repeat("00", 12), ErrMalformed},
	} {
		if _, _, err := Parse(unhex(c.hex)); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

func TestBytesThatRabbitMQIgnoresAreIgnored(t *testing.T) {
	versions := &ExchangeCommandVersions{[]CommandVersion{{KeyDeliver, 1, 2}}}
	for payload, want := range map[string]Command{
		"801a 0001 00000007 0001":                       &ConsumerUpdateResponse{Code: OK},
		"801a 0001 00000007 0001 0000 0000000000000009": &ConsumerUpdateResponse{Code: OK},
		"801a 0001 00000007 0001 0001 00":               &ConsumerUpdateResponse{OK, OffsetSpec{Type: OffsetFirst}},
		"801a 0001 00000007 0001 0002 0000000000000009": &ConsumerUpdateResponse{OK, OffsetSpec{Type: OffsetLast}},
		"801a 0001 00000007 0001 0003 0000000000000000": &ConsumerUpdateResponse{OK, OffsetSpec{Type: OffsetNext}},
		"0007 0001 00000007 03 000173 0001 000a 000000": &Subscribe{3, "s", OffsetSpec{Type: OffsetFirst}, 10, nil},
		"000f 0001 00000007 00000001 000173 000174":     &Metadata{[]string{"s", "t"}},
		"000f 0001 00000007 7fffffff 000173":            &Metadata{[]string{"s"}},
		"001b 0001 00000007 00000000 0008 0001 0002":    versions,
		"001b 0001 00000007 00000002 0008 0001 0002":    versions,
	} {
		if _, got, err := Parse(unhex(payload)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("Parse(%s) = %+v, %v; want %+v", payload, got, err, want)
		}
	}
}

// checkMeasure measures every prefix of valid entries.
func checkMeasure(t *testing.T, p Publish) {
	all, start := p.Entries, 0
	for p.Next(new(PublishEntry)) {
		end := len(all) - len(p.Entries)
		for arrived := start; arrived < min(end, start+100); arrived++ {
			complete, next := Publish{Version: p.Version, Entries: all[:arrived]}.Measure()
			if complete != start || start+int(next) <= arrived || start+int(next) > end {
				t.Fatalf("%d bytes of %x: Measure = %d, %d; the entry is at %d to %d", arrived, all, complete, next, start, end)
			}
		}
		start = end
	}
}

func TestMeasureNeverExceedsTheNextEntry(t *testing.T) {
	for _, version := range []uint16{1, 2} {
		p := Publish{Version: version}
		p.Add(new(PublishEntry))
		p.Add(&PublishEntry{Filter: []byte("filter"), HasFilter: true, Entry: Entry{Data: []byte("data")}})
		p.Add(&PublishEntry{HasFilter: true, Entry: Entry{Data: []byte("zip"), Batch: true, Records: 2, Uncompressed: 1000}})
		checkMeasure(t, p)
	}
}

func TestReadChecksTheSizeFirst(t *testing.T) {
	if _, err := Read(bytes.NewReader(unhex("ffffffff")), nil, 8192); !errors.Is(err, ErrTooLarge) {
		t.Errorf("got %v, want ErrTooLarge", err)
	}
	if _, err := Read(bytes.NewReader(unhex("00000004")), nil, 8192); err != io.ErrUnexpectedEOF {
		t.Errorf("got %v, want io.ErrUnexpectedEOF", err)
	}
}

func TestPublishEntriesAreReadWithoutAllocating(t *testing.T) {
	want := []PublishEntry{
		{ID: 1, Filter: []byte("f"), HasFilter: true, Entry: Entry{Data: []byte("a")}},
		{ID: 2, Entry: Entry{Data: []byte("zip"), Batch: true, Codec: 4, Records: 2, Uncompressed: 10}},
	}
	p := Publish{Version: 2}
	p.Add(&want[0])
	p.Add(&want[1])
	payload, got := Append(nil, 0, &p)[SizeBytes:], make([]PublishEntry, 2)
	allocs := testing.AllocsPerRun(10, func() {
		var p Publish
		if p.Parse(payload) != nil || !p.Next(&got[0]) || !p.Next(&got[1]) || p.Next(&got[1]) {
			t.Error("want two entries")
		}
	})
	if allocs != 0 || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v with %v allocations, want %+v with none", got, allocs, want)
	}
}

func TestShortcutsEncodeLikeAppend(t *testing.T) {
	if got, want := AppendConfirm(nil, 3, []uint64{1, 2}), Append(nil, 0, &PublishConfirm{3, []uint64{1, 2}}); !bytes.Equal(got, want) {
		t.Errorf("AppendConfirm: got %x, want %x", got, want)
	}
	for version := range uint16(2) {
		d := Deliver{Version: version + 1, Subscription: 3, Entries: 1, Records: 1, First: 9, Data: unhex("00000001 61")}
		got := append(d.Begin(nil), d.Data...)
		d.Finish(got)
		if want := Append(nil, 0, &d); !bytes.Equal(got, want) {
			t.Errorf("Finish: got %x, want %x", got, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, l := range layouts {
		f.Add(unhex(l.hex))
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		correlation, command, err := Parse(payload)
		if err != nil {
			return
		}
		again, same, err := Parse(Append(nil, correlation, command)[SizeBytes:])
		if err != nil || again != correlation || !reflect.DeepEqual(same, command) {
			t.Fatalf("%x: %+v came back as %+v, %v", payload, command, same, err)
		}
	})
}

func FuzzPublish(f *testing.F) {
	f.Add(unhex("0002 0001 03 00000001 0000000000000009 90 0002 0000000a 00000001 61"))
	f.Add(unhex("0002 0002 03 00000001 0000000000000009 000166 00000001 61"))
	f.Fuzz(func(t *testing.T, payload []byte) {
		var p Publish
		if p.Parse(payload) != nil {
			return
		}
		checkMeasure(t, p)
		size, again := len(p.Entries), Publish{Version: p.Version}
		var e PublishEntry
		for p.Next(&e) {
			again.Add(&e)
		}
		if len(again.Entries) != size {
			t.Fatalf("%x: the entries came back as %x", payload, again.Entries)
		}
	})
}
