package peer

import (
	"bytes"
	"slices"
	"testing"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	pb "github.com/warrenmq/warren/proto"
)

// received imitates gRPC's receive path. It copies an encoded message into pooled buffers, one per HTTP/2 frame.
func received(wire []byte) mem.BufferSlice {
	var data mem.BufferSlice
	for frame := range slices.Chunk(wire, 16<<10) {
		data = append(data, mem.Copy(frame, buffers))
	}
	return data
}

func payloadMessages(size int) []proto.Message {
	payload := bytes.Repeat([]byte("abc"), size/3)
	return []proto.Message{
		&pb.PublishRequest{Group: 3, Seq: 1 << 40, Batch: payload},
		&pb.PublishRequest{Batch: payload},
		&pb.ConsumeEvent{Term: 7, Sub: 9, Event: &pb.ConsumeEvent_Deliveries{Deliveries: payload}},
		&pb.ConsumeEvent{Term: 7, Event: &pb.ConsumeEvent_Got{Got: &pb.GotMessage{Delivery: payload, Remaining: 2}}},
	}
}

// The custom encoding must match the generated protobuf code, because a peer on version 0.1.0 uses only the generated code.
func TestPayloadEncodingMatchesGeneratedCode(t *testing.T) {
	for _, size := range []int{0, 100, inlineBytes + 3, 100_000} {
		for _, want := range payloadMessages(size) {
			sent, err := Codec().Marshal(want)
			if err != nil {
				t.Fatal(err)
			}
			got := want.ProtoReflect().New().Interface()
			if err := proto.Unmarshal(sent.Materialize(), got); err != nil || !proto.Equal(got, want) {
				t.Errorf("%T with %d bytes: the generated code decodes another message, error %v", want, size, err)
			}

			wire, err := proto.Marshal(want)
			if err != nil {
				t.Fatal(err)
			}
			data := received(wire)
			got = want.ProtoReflect().New().Interface()
			err = Codec().Unmarshal(data, got)
			for _, b := range data {
				clear(b.ReadOnlyData()) // simulate gRPC reusing its buffers; the decoded message must not refer to them
			}
			if err != nil || !proto.Equal(got, want) {
				t.Errorf("%T with %d bytes: the codec decodes another message, error %v", want, size, err)
			}
		}
	}
}

func FuzzPayloadDecoding(f *testing.F) {
	for _, m := range payloadMessages(inlineBytes + 3) {
		wire, err := proto.Marshal(m)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(wire)
		f.Add(wire[:len(wire)-3])
		f.Add(slices.Concat(wire, wire, []byte{0x38, 1, 0x78, 1})) // repeated, overriding and unknown fields
	}
	f.Fuzz(func(t *testing.T, wire []byte) {
		for _, want := range []proto.Message{new(pb.PublishRequest), new(pb.ConsumeEvent)} {
			got := want.ProtoReflect().New().Interface()
			wantErr, err := proto.Unmarshal(wire, want), Codec().Unmarshal(received(wire), got)
			if (err == nil) != (wantErr == nil) || (err == nil && !proto.Equal(got, want)) {
				t.Errorf("%T: the codec and the generated code disagree; errors %v and %v", want, err, wantErr)
			}
		}
	})
}
