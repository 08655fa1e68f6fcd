package streamread

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"

	"github.com/warrenmq/warren/broker/queue"
	pb "github.com/warrenmq/warren/proto"
)

const (
	// pieceBytes is the maximum data in one reply. gRPC copies each reply, and blocks the next one until the receiver has taken it.
	pieceBytes = 256 << 10
	// overreadBytes is how much more memory than a request's limit its read may use, because replicas read whole blocks and entries.
	overreadBytes = 1 << 20
)

var errOverLimit = errors.New("the read exceeds the request's limit")

// server lets other nodes read this node's replicas.
type server struct {
	pb.UnimplementedStreamReadServer
	streams *Streams
}

// Read keeps the chunks in this node's memory budget until they are sent. The caller has already reserved memory for them.
func (s *server) Read(r *pb.StreamReadRequest, stream grpc.ServerStreamingServer[pb.StreamReadReply]) error {
	id, limit := queue.ID(r.Queue), int(r.Limit)
	buffer := s.streams.NewBuffer(stream.Context(), id)
	defer buffer.Close()
	buffer.Whole = r.Whole
	reserve, needed := buffer.Reserve, 0
	buffer.Reserve = func(bytes int) error {
		if total := buffer.Used() + bytes; total > limit+overreadBytes {
			needed = total
			return errOverLimit
		}
		return reserve(bytes)
	}
	var memory readMemory
	memory.begin(&buffer.StreamBuffer)
	var next uint64
	err := withFetches(stream.Context(), func() (err error) {
		memory.used = 0
		next, err = s.streams.readLocal(r.Group, id, r.From, &buffer.StreamBuffer, int(min(r.MaxBytes, maxReadBytes)), &memory)
		return err
	})
	switch {
	case errors.Is(err, errOverLimit):
		return stream.Send(&pb.StreamReadReply{Needed: uint32(needed)})
	case err != nil:
		return toStatus(err)
	}
	return send(buffer.Chunks, next, limit, func(reply *pb.StreamReadReply) error {
		reply.Removed, reply.LastChunk = buffer.Removed, buffer.LastChunk
		buffer.Removed, buffer.LastChunk = 0, 0 // only in the first reply
		return stream.Send(reply)
	})
}

// send sends as many chunks as fit in limit.
func send(chunks []queue.StreamChunk, next uint64, limit int, sendReply func(*pb.StreamReadReply) error) error {
	reply, total := &pb.StreamReadReply{Next: next}, 0
	for i, c := range chunks {
		size := len(c.Data) + len(c.Envelopes)
		if total+size > limit {
			if i == 0 {
				return sendReply(&pb.StreamReadReply{Needed: uint32(size)})
			}
			reply.Next, chunks = c.First, chunks[:i]
			break
		}
		total += size
		reply.Chunks = append(reply.Chunks, &pb.StreamChunkHead{
			First: c.First, Count: c.Count, At: c.At, Size: uint32(len(c.Data)),
			Entries: uint32(c.Entries), Crc: c.CRC, EnvelopesSize: uint32(len(c.Envelopes)),
		})
	}
	reply.Data = make([]byte, 0, min(total, pieceBytes))
	for _, c := range chunks {
		for _, data := range [...][]byte{c.Data, c.Envelopes} {
			for len(data) > 0 {
				if len(reply.Data) == pieceBytes {
					if err := sendReply(reply); err != nil {
						return err
					}
					reply = &pb.StreamReadReply{Data: reply.Data[:0]} // Send has encoded the reply, so its buffer is free
				}
				n := min(len(data), pieceBytes-len(reply.Data))
				reply.Data, data = append(reply.Data, data[:n]...), data[n:]
			}
		}
	}
	return sendReply(reply)
}

// Seek finds the first message that was appended at or after a time.
func (s *server) Seek(ctx context.Context, r *pb.StreamSeekRequest) (*pb.StreamSeekReply, error) {
	var seq uint64
	err := withFetches(ctx, func() (err error) {
		seq, err = s.streams.seekLocal(r.Group, queue.ID(r.Queue), time.Unix(0, r.Time), r.End)
		return err
	})
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.StreamSeekReply{Seq: seq}, nil
}
