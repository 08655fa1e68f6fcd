package streamread

import (
	"bytes"
	"hash/crc32"
	"io"
	"reflect"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/warrenmq/warren/broker/queue"
	pb "github.com/warrenmq/warren/proto"
)

func replies(list ...*pb.StreamReadReply) func() (*pb.StreamReadReply, error) {
	return func() (r *pb.StreamReadReply, err error) {
		if len(list) == 0 {
			return nil, io.EOF
		}
		r, list = list[0], list[1:]
		return r, nil
	}
}

func TestChunksTravelInPiecesUpToTheLimit(t *testing.T) {
	chunks := []queue.StreamChunk{
		{First: 5, Count: 2, At: 1, Data: []byte("small")},
		{First: 7, Count: 1, At: 2, Data: bytes.Repeat([]byte("large"), pieceBytes/2)},
		{First: 9, Count: 1, At: 3, Data: []byte("after a gap")},
	}
	two := len(chunks[0].Data) + len(chunks[1].Data)
	for limit, want := range map[int]response{
		4:       {needed: 5},
		two:     {chunks: chunks[:2], bytes: two, next: 9},
		1 << 20: {chunks: chunks, bytes: two + len(chunks[2].Data), next: 10},
	} {
		var sent []*pb.StreamReadReply
		err := send(chunks, 10, limit, func(r *pb.StreamReadReply) error {
			if len(r.Data) > pieceBytes {
				t.Errorf("a reply has %d bytes", len(r.Data))
			}
			sent = append(sent, proto.CloneOf(r))
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		got, err := receive(request{from: 5, limit: limit}, replies(sent...))
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("limit %d: %d chunks, next %d, needed %d, error %v", limit, len(got.chunks), got.next, got.needed, err)
		}
	}
}

func TestTheWireFormTravelsOnlyOnRequestAndIntact(t *testing.T) {
	data := bytes.Repeat([]byte("entries"), pieceBytes/7) // a piece ends inside the envelopes
	chunks := []queue.StreamChunk{
		{First: 5, Count: 3, At: 1, Data: data, Entries: 2, CRC: crc32.ChecksumIEEE(data), Envelopes: []byte("the envelopes")},
		{First: 8, Count: 1, At: 2, Data: []byte("messages")},
	}
	transfer := func(limit int, whole bool) (response, error) {
		var sent []*pb.StreamReadReply
		if err := send(chunks, 9, limit, func(r *pb.StreamReadReply) error {
			sent = append(sent, proto.CloneOf(r))
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		return receive(request{from: 6, limit: limit, whole: whole}, replies(sent...))
	}
	if got, err := transfer(1<<20, true); err != nil || !reflect.DeepEqual(got.chunks, chunks) {
		t.Errorf("received %d other chunks, error %v", len(got.chunks), err)
	}
	if got, err := transfer(len(data), true); err != nil || got.needed != len(data)+len(chunks[0].Envelopes) {
		t.Errorf("without room for the envelopes: needed %d, error %v", got.needed, err)
	}
	if _, err := transfer(1<<20, false); err != errMalformed {
		t.Errorf("a reader of the message form got the error %v", err)
	}
	data[0]++
	if _, err := transfer(1<<20, true); err != errMalformed {
		t.Errorf("corrupt data got the error %v", err)
	}
}

func FuzzReceive(f *testing.F) {
	for _, r := range []*pb.StreamReadReply{
		{Next: 3, Chunks: []*pb.StreamChunkHead{{First: 2, Count: 1, Size: 4}}, Data: []byte("ab")},
		{Next: 3, Chunks: []*pb.StreamChunkHead{{First: 2, Count: 1, Size: 1 << 31}}},
		{Next: 3, Data: []byte("no chunk")},
		{Next: 3, Chunks: []*pb.StreamChunkHead{{First: 2, Count: 1, Entries: 1, EnvelopesSize: 2}}},
		{Next: 1},
		{Needed: 1},
	} {
		encoded, err := proto.Marshal(r)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(encoded, []byte("cd"))
	}
	f.Fuzz(func(t *testing.T, encoded, piece []byte) {
		var first pb.StreamReadReply
		if proto.Unmarshal(encoded, &first) != nil {
			return
		}
		req := request{from: 2, limit: 100, whole: true}
		got, err := receive(req, replies(&first, &pb.StreamReadReply{Data: piece}))
		if err == nil && (got.bytes > req.limit || (got.next <= req.from && got.needed <= req.limit)) {
			t.Errorf("accepted a response that exceeds the limit or makes no progress: %+v", got)
		}
	})
}
