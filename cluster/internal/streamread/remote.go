package streamread

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xmaps"
	pb "github.com/warrenmq/warren/proto"
)

const (
	// unreservedBytes is how much a response may exceed the memory that was reserved before the request. The excess is reserved on arrival.
	unreservedBytes = 64 << 10
	// tailBytes is the size of a read at the end of a stream. It reserves nothing in advance, because most such reads are much smaller.
	tailBytes = unreservedBytes / 2
	// maxReadBytes limits the size that a request may ask for. Only a single larger entry makes a response exceed it.
	maxReadBytes = 4 << 20
	// maxEntryBytes is the log's limit for an entry.
	maxEntryBytes = 1 << 30
	// A replica must respond within responseTimeout, plus the time to transfer the response at minBytesPerSecond.
	responseTimeout   = 3 * time.Second
	minBytesPerSecond = 4 << 20
)

var (
	errNoOtherReplica = errors.New("no other node has a replica")
	errMalformed      = errors.New("malformed response to a stream read")
)

// remote reads one stream from the replicas on other nodes.
type remote struct {
	cfg       *Config
	group     uint64
	id        queue.ID
	preferred atomic.Pointer[string] // the node to ask first: the leader, or the node that responded after the leader had failed

	mu     sync.Mutex
	shared map[request]*sharedRead // the tail reads in flight
}

type request struct {
	from            uint64
	maxBytes, limit int
	whole           bool
}

// response is immutable.
type response struct {
	chunks    []queue.StreamChunk
	bytes     int
	next      uint64
	removed   uint64
	lastChunk uint64
	needed    int // if not 0, the request's limit was too low
}

// sharedRead is one request on behalf of all cursors that want the same messages.
type sharedRead struct {
	done chan struct{}
	response
	err error
}

// remoteSizes is a cursor's estimate of the memory for its next remote read.
type remoteSizes struct {
	replaying bool // the last read did not reach the end of the stream
	large     int  // the size of the last response, if it exceeded the size that was requested by more than unreservedBytes
}

// read is like Streams.readLocal. It reserves memory before it sends a request, so that the other node never waits for this node's budget.
//
// If an entry is too large for the reservation, the response gives only its size, and the request is repeated.
func (r *remote) read(ctx context.Context, from uint64, into *queue.StreamBuffer, maxBytes int, sizes *remoteSizes) (next uint64, err error) {
	maxBytes = min(max(maxBytes, 1), maxReadBytes)
	wanted, reserved := max(maxBytes, sizes.large), 0
	if !sizes.replaying {
		maxBytes, wanted = min(maxBytes, tailBytes), 0
		if into.Whole { // the chunks of a busy stream are all large, and each would take two requests
			wanted = sizes.large
		}
	}
	for {
		if err := retain(into, wanted-reserved); err != nil {
			return 0, err
		}
		reserved = wanted
		fetch := r.fetch
		if reserved == 0 {
			fetch = r.fetchShared
		}
		resp, err := fetch(ctx, request{from, maxBytes, reserved + unreservedBytes, into.Whole})
		if err != nil {
			return 0, err
		}
		if resp.needed > 0 {
			wanted = resp.needed
			continue
		}
		if err := retain(into, resp.bytes-reserved); err != nil {
			return 0, err
		}
		sizes.large = 0
		if resp.bytes > maxBytes+unreservedBytes {
			sizes.large = resp.bytes
		}
		into.Chunks, into.Removed, into.LastChunk = append(into.Chunks, resp.chunks...), resp.removed, resp.lastChunk
		return resp.next, nil
	}
}

func retain(into *queue.StreamBuffer, bytes int) error {
	if bytes <= 0 {
		return nil
	}
	return into.Retain(bytes)
}

// fetchShared is like fetch, but joins an equal request that is in flight. A new message wakes all cursors at the end of a stream at once.
func (r *remote) fetchShared(ctx context.Context, req request) (response, error) {
	r.mu.Lock()
	s, inFlight := r.shared[req]
	if !inFlight {
		s = &sharedRead{done: make(chan struct{})}
		xmaps.Put(&r.shared, req, s)
	}
	r.mu.Unlock()
	if !inFlight {
		s.response, s.err = r.fetch(ctx, req)
		r.mu.Lock()
		delete(r.shared, req)
		r.mu.Unlock()
		close(s.done)
	}
	if !wait.On(ctx, s.done) {
		return response{}, ctx.Err()
	}
	return s.response, s.err
}

func (r *remote) fetch(ctx context.Context, req request) (resp response, err error) {
	timeout := responseTimeout + time.Duration(req.limit)*time.Second/minBytesPerSecond
	err = r.tryReplicas(ctx, timeout, func(ctx context.Context, client pb.StreamReadClient) error {
		stream, err := client.Read(ctx, &pb.StreamReadRequest{
			Group: r.group, Queue: uint64(r.id), From: req.from, MaxBytes: uint32(req.maxBytes), Limit: uint32(req.limit), Whole: req.whole})
		if err == nil {
			resp, err = receive(req, stream.Recv)
		}
		return err
	})
	return resp, err
}

// receive assembles a response from its replies. It checks the sizes against the request's limit before it allocates.
func receive(req request, recv func() (*pb.StreamReadReply, error)) (response, error) {
	first, err := recv()
	if err != nil {
		return response{}, err
	}
	if needed := int(first.Needed); needed > 0 {
		if needed <= req.limit || needed > maxEntryBytes {
			return response{}, errMalformed
		}
		return response{needed: needed}, nil
	}
	resp, data := response{next: first.Next, removed: first.Removed, lastChunk: first.LastChunk}, first.Data
	for _, head := range first.Chunks {
		resp.bytes += int(head.Size) + int(head.EnvelopesSize)
		if head.Entries > math.MaxUint16 || (head.Entries > 0 && !req.whole) {
			return response{}, errMalformed
		}
	}
	if resp.bytes > req.limit || len(data) > resp.bytes || resp.next <= req.from {
		return response{}, errMalformed
	}
	data = slices.Grow(data, resp.bytes-len(data))
	for len(data) < resp.bytes {
		piece, err := recv()
		if err != nil {
			return response{}, err
		}
		if len(piece.Data) == 0 || len(data)+len(piece.Data) > resp.bytes {
			return response{}, errMalformed
		}
		data = append(data, piece.Data...)
	}
	resp.chunks, err = cutChunks(first.Chunks, data)
	return resp, err
}

// cutChunks divides the data of a response among its chunks. It verifies those in wire form, which reach the client unparsed.
func cutChunks(heads []*pb.StreamChunkHead, data []byte) ([]queue.StreamChunk, error) {
	chunks := make([]queue.StreamChunk, len(heads))
	for i, head := range heads {
		c := queue.StreamChunk{First: head.First, Count: head.Count, At: head.At, Data: data[:head.Size:head.Size]}
		data = data[head.Size:]
		if head.Entries > 0 {
			c.Entries, c.CRC, c.Envelopes = uint16(head.Entries), head.Crc, data[:head.EnvelopesSize:head.EnvelopesSize]
			if crc32.ChecksumIEEE(c.Data) != c.CRC {
				return nil, errMalformed
			}
		}
		chunks[i], data = c, data[head.EnvelopesSize:]
	}
	return chunks, nil
}

func (r *remote) seek(ctx context.Context, t time.Time, end uint64) (seq uint64, err error) {
	err = r.tryReplicas(ctx, responseTimeout, func(ctx context.Context, client pb.StreamReadClient) error {
		reply, err := client.Seek(ctx, &pb.StreamSeekRequest{Group: r.group, Queue: uint64(r.id), Time: t.UnixNano(), End: end})
		seq = reply.GetSeq()
		return err
	})
	return seq, err
}

// tryReplicas runs call for one replica after the other, until it succeeds.
func (r *remote) tryReplicas(ctx context.Context, timeout time.Duration, call func(context.Context, pb.StreamReadClient) error) error {
	var failures []error
	replace := false // whether the preferred node has failed in a way that also affects readers of local messages
	for i, node := range r.nodes() {
		conn, err := r.cfg.Conn(node)
		if err == nil {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			err = call(ctx, pb.NewStreamReadClient(conn))
			cancel()
		}
		if err == nil {
			if replace {
				r.preferred.Store(new(node))
			}
			return nil
		}
		code := status.Code(err)
		switch {
		case code == codeFetching:
			err = errRemoteFetching
		case code == codeStoreFails:
			err = fmt.Errorf("%w: %s", errRemoteStore, status.Convert(err).Message())
		case i == 0:
			replace = true
		}
		failures = append(failures, fmt.Errorf("read from %s: %w", node, err))
		if code == codeFetching { // the next replica would fetch the same bytes again
			break
		}
	}
	if len(failures) == 0 {
		return errNoOtherReplica
	}
	return errors.Join(failures...)
}

// nodes lists the other nodes with a replica, beginning with the preferred one.
func (r *remote) nodes() (nodes []string) {
	if preferred := r.preferred.Load(); preferred != nil && *preferred != r.cfg.Self {
		nodes = append(nodes, *preferred)
	}
	for _, node := range r.cfg.Replicas(r.group) {
		if node != r.cfg.Self && !slices.Contains(nodes, node) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}
