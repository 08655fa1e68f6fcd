package peer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/optional"
	pb "github.com/warrenmq/warren/proto"
)

// Bodies transfers a snapshot's payload: the log entries that hold the snapshot's unsettled messages. The payload bypasses
// Raft, which sees only the state machine's snapshot.
type Bodies interface {
	// Send passes the message bodies in the log index range (have, through] to the callback, in order, for sending to serverID. It may omit
	// messages settled after the snapshot, and returns the log index by which all omitted messages are settled.
	Send(serverID string, have, through uint64, to func(index, term uint64, payload []byte) error) (settledBy uint64, err error)
	// Receive starts a transfer from the leader of the given term. It aborts any earlier transfer.
	Receive(term uint64) BodySink
}

func (t *Transport) resumingBodies() (resuming optional.Resumer[BodySink], ok bool) {
	if b := t.bodies.Load(); b != nil {
		resuming, ok = (*b).(optional.Resumer[BodySink])
	}
	return resuming, ok
}

// BodySink receives the bodies of one snapshot.
type BodySink interface {
	// Have returns the index up to which all bodies are already present.
	Have() uint64
	// Adopt stores the message bodies of one log entry. It may retain payload.
	Adopt(index, term uint64, payload []byte) error
	// Finish returns once all bodies are durable. Only then may Raft install the state.
	Finish(settledBy uint64) error
}

// Carry sets the handler for the message bodies sent with snapshots. Call it before Raft starts. By default, only the state is sent.
func (t *Transport) Carry(b Bodies) { t.bodies.Store(&b) }

const (
	snapshotChunkBytes = 256 << 10
	// maxBodyBytes limits the size of a body that is reassembled from parts.
	maxBodyBytes = maxMessageBytes
)

var (
	errReturned = errors.New("the peer has reconnected; retrying with the newest snapshot")
	errDeposed  = errors.New("the snapshot was canceled because the leader changed")
)

// InstallSnapshot streams a snapshot and its bodies to a follower. It has no timeout, because the connection breaks if
// the follower goes silent. Like AppendEntries, it waits while the follower is down.
func (t *Transport) InstallSnapshot(id raft.ServerID, _ raft.ServerAddress,
	r *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if err := t.reachable(id, r.Term); err != nil {
		return fmt.Errorf("send snapshot to %s: %w", id, err)
	}
	client, _, err := t.client(id)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(t.ctx)
	defer cancel()
	stream, err := client.InstallSnapshot(t.withRecoveryStamp(ctx))
	if err != nil {
		return fmt.Errorf("send snapshot to %s: %w", id, err)
	}
	s := snapshotSender{t: t, to: string(id), stream: stream, term: r.Term, index: r.LastLogIndex}
	began := time.Now()
	err = s.send(r, data)
	if err == nil || errors.Is(err, io.EOF) { // io.EOF means only that the stream has ended; the response has the reason
		err = stream.CloseSend()
	}
	var answer *pb.RaftSnapshotAnswer
	if err == nil {
		answer, err = stream.Recv()
	}
	if err != nil {
		return fmt.Errorf("send snapshot to %s: %w", id, err)
	}
	t.all.cfg.Logger.Info("snapshot sent", "group", t.group, "to", string(id), "last_index", r.LastLogIndex,
		"state_bytes", r.Size, "payloads", s.bodies, "payload_bytes", s.bytes, "duration", time.Since(began), "accepted", answer.Success)
	resp.RPCHeader, resp.Term, resp.Success = header(string(id)), answer.Term, answer.Success
	return nil
}

// reachable checks that the peer's replica responds before a snapshot is sent. If it does not, reachable waits until it does and then still
// returns an error. The snapshot may be outdated by then, and the error makes Raft start over with its newest one.
func (t *Transport) reachable(id raft.ServerID, term uint64) error {
	for waited := false; ; waited = true {
		client, _, err := t.client(id)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(t.ctx, t.all.cfg.CallTimeout)
		_, err = client.Position(ctx, &pb.RaftPositionRequest{Group: t.group})
		cancel()
		switch status.Code(err) {
		case codes.OK:
			if waited {
				return errReturned
			}
			return nil
		case codes.Unavailable, codes.NotFound, codes.FailedPrecondition, codes.PermissionDenied:
		default:
			return err
		}
		if !t.awaitPeer(id, term) {
			return err
		}
	}
}

// snapshotSender sends one snapshot.
type snapshotSender struct {
	t      *Transport
	to     string // ServerID
	stream pb.Raft_InstallSnapshotClient
	term   uint64
	index  uint64                // the last entry of the snapshot
	chunk  *pb.RaftSnapshotChunk // the current, partly filled chunk of bodies
	filled int
	bodies int
	bytes  int64

	pauses bool // the bodies come from an optional.Pauser
	owed   int  // the bytes that were sent, but have not passed the throttle
}

func (s *snapshotSender) send(r *raft.InstallSnapshotRequest, data io.Reader) error {
	_, resumes := s.t.resumingBodies()
	err := s.stream.Send(&pb.RaftSnapshotChunk{Head: &pb.RaftSnapshotHead{
		Group: s.t.group, SnapshotVersion: int32(r.SnapshotVersion), Term: r.Term,
		LastLogIndex: r.LastLogIndex, LastLogTerm: r.LastLogTerm,
		Configuration: r.Configuration, ConfigurationIndex: r.ConfigurationIndex, Size: r.Size, Resumes: resumes,
	}})
	if err != nil {
		return err
	}
	first, err := s.stream.Recv()
	if err != nil {
		return err
	}
	if s.t.lacks(first) {
		return s.stream.Send(&pb.RaftSnapshotChunk{Diverged: true})
	}
	var settledBy uint64
	if b := s.t.bodies.Load(); b != nil {
		if pauser, ok := (*b).(optional.Pauser); ok {
			s.pauses = true
			settledBy, err = pauser.SendPausing(s.to, first.Have, r.LastLogIndex, s.body, s.pause)
		} else {
			settledBy, err = (*b).Send(s.to, first.Have, r.LastLogIndex, s.body)
		}
		if s.pauses = false; err != nil {
			return err
		}
		if err := s.flush(); err != nil {
			return err
		}
	}
	if err := s.stream.Send(&pb.RaftSnapshotChunk{Settled: &pb.RaftSnapshotSettled{By: settledBy}}); err != nil {
		return err
	}
	return s.state(data)
}

// body sends one body. Small bodies share a chunk, and a large body is split across chunks.
func (s *snapshotSender) body(index, term uint64, payload []byte) error {
	if r := s.t.raft.Load(); r != nil && (r.State() != raft.Leader || r.CurrentTerm() != s.term) {
		return errDeposed
	}
	s.bodies++
	s.bytes += int64(len(payload))
	split := len(payload) > snapshotChunkBytes
	for more := true; more; {
		part := payload[:min(len(payload), snapshotChunkBytes)]
		payload = payload[len(part):]
		more = len(payload) > 0
		if s.filled+len(part) > snapshotChunkBytes {
			if err := s.flush(); err != nil {
				return err
			}
		}
		if s.chunk == nil {
			s.chunk = &pb.RaftSnapshotChunk{}
		}
		s.chunk.Bodies = append(s.chunk.Bodies, &pb.RaftSnapshotBody{Index: index, Term: term, Data: part, More: more})
		s.filled += len(part) + bodyHeadBytes
	}
	if split {
		return s.flush() // both nodes hold the whole body until its last part is sent
	}
	return nil
}

// bodyHeadBytes is the approximate encoding overhead of a body.
const bodyHeadBytes = 24

func (s *snapshotSender) flush() error {
	if s.chunk == nil {
		return nil
	}
	if s.owed += s.filled; !s.pauses {
		if err := s.pause(); err != nil {
			return err
		}
	}
	err := s.stream.Send(s.chunk)
	s.chunk, s.filled = nil, 0
	return err
}

// pause passes the owed bytes through the throttle. It takes a chunk at a time, because the group may lose its majority meanwhile.
func (s *snapshotSender) pause() (err error) {
	for s.owed > 0 && err == nil {
		n := min(s.owed, snapshotChunkBytes)
		s.owed, err = s.owed-n, s.throttle(n)
	}
	return err
}

// throttle waits until n more bytes may be sent. It does not wait while the group can commit only with the receiver's vote, because all
// its queues are then unavailable.
func (s *snapshotSender) throttle(n int) error {
	if r := s.t.raft.Load(); r != nil {
		voters := s.t.voters(r)
		others := slices.DeleteFunc(slices.Clone(voters), func(id string) bool {
			p := s.t.Progress(id)
			return id != s.t.all.cfg.Identity.ServerID && (p.LastIndex < s.index || time.Since(p.At) > s.t.all.cfg.Lease)
		})
		if len(others) <= len(voters)/2 && slices.Contains(voters, s.to) {
			return s.stream.Context().Err()
		}
	}
	return s.t.all.throttle.Take(s.stream.Context(), n)
}

func (s *snapshotSender) state(data io.Reader) error {
	for {
		b := make([]byte, snapshotChunkBytes)
		n, err := io.ReadFull(data, b)
		if n > 0 {
			if err := s.throttle(n); err != nil {
				return err
			}
			if err := s.stream.Send(&pb.RaftSnapshotChunk{Data: b[:n]}); err != nil {
				return err
			}
		}
		switch {
		case err == io.EOF || err == io.ErrUnexpectedEOF:
			return nil
		case err != nil:
			return fmt.Errorf("read the snapshot: %w", err)
		}
	}
}

// InstallSnapshot receives a snapshot from a leader. The snapshot is passed to Raft only after all bodies have arrived, so
// Raft keeps handling append and vote requests during the transfer.
func (ts *Transports) InstallSnapshot(stream pb.Raft_InstallSnapshotServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	head := first.Head
	if head == nil {
		return status.Error(codes.InvalidArgument, "the snapshot has no header")
	}
	if err := checkConfiguration(head.Configuration); err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	t, err := ts.findForCaller(stream.Context(), head.Group)
	if err != nil {
		return err
	}
	if err := t.checkRecoveryEpoch(head.Term); err != nil {
		return err
	}
	replaced, err := t.checkSnapshotHistory(head)
	if err != nil {
		return err
	}
	stream = countedSnapshot{stream, &t.received}
	if err := t.receiveBodies(stream, head); errors.Is(err, errDeposed) {
		// Raft steps down only if it gets the later term in a response. After an error, it would send the snapshot again, forever.
		return stream.Send(&pb.RaftSnapshotAnswer{Term: t.raft.Load().CurrentTerm()})
	} else if err != nil {
		return err
	}
	if r := t.raft.Load(); r != nil && t.hasSnapshot(r, head) {
		if _, err := io.Copy(io.Discard, &snapshotReader{stream: stream}); err != nil {
			return err
		}
		return stream.Send(&pb.RaftSnapshotAnswer{Term: r.CurrentTerm(), Success: true})
	}
	caller, _ := CallerOf(stream.Context())
	from := header(caller.ServerID)
	resp, err := t.callRaft(stream.Context(), raft.RPC{
		Command: &raft.InstallSnapshotRequest{
			RPCHeader: from, SnapshotVersion: raft.SnapshotVersion(head.SnapshotVersion), Term: head.Term, Leader: from.Addr,
			LastLogIndex: head.LastLogIndex, LastLogTerm: head.LastLogTerm,
			Configuration: head.Configuration, ConfigurationIndex: head.ConfigurationIndex, Size: head.Size,
		},
		Reader: &snapshotReader{stream: stream},
	})
	if err != nil {
		return err
	}
	a := resp.(*raft.InstallSnapshotResponse)
	if a.Success && replaced != nil {
		t.noteIfDiscarded(replaced)
	}
	return stream.Send(&pb.RaftSnapshotAnswer{Term: a.Term, Success: a.Success})
}

// hasSnapshot reports whether this replica already has everything covered by an incoming snapshot, which must then not be installed.
// Installing it would roll Raft back to the snapshot's state and configuration. Raft would then either drop the later, acknowledged entries
// or ignore their configuration changes.
func (t *Transport) hasSnapshot(r *raft.Raft, head *pb.RaftSnapshotHead) bool {
	switch {
	case r.LastIndex() < head.LastLogIndex:
		return false // install even if AppliedIndex is higher, since a late local snapshot can move Raft's LastIndex back
	case r.AppliedIndex() >= head.LastLogIndex:
		return true
	case t.bodies.Load() != nil:
		return false // a queue group can install a snapshot that its log covers, because it reopens Raft afterward
	}
	var last raft.Log // the log covers the snapshot if it contains the snapshot's last entry (Raft paper, figure 13)
	return t.entries.GetLog(head.LastLogIndex, &last) == nil && last.Term == head.LastLogTerm
}

// countedSnapshot counts the received bytes of a snapshot. During a transfer, that count is the replica's only sign of progress.
type countedSnapshot struct {
	pb.Raft_InstallSnapshotServer
	bytes *atomic.Uint64
}

// Recv receives the next chunk.
func (s countedSnapshot) Recv() (*pb.RaftSnapshotChunk, error) {
	chunk, err := s.Raft_InstallSnapshotServer.Recv()
	if err == nil {
		s.bytes.Add(uint64(proto.Size(chunk)))
	}
	return chunk, err
}

// receiveBodies tells the leader which of a snapshot's message bodies this replica already has, then receives and stores the rest.
func (t *Transport) receiveBodies(stream pb.Raft_InstallSnapshotServer, head *pb.RaftSnapshotHead) error {
	var sink BodySink
	applied, _ := t.all.cfg.Lineage(t.group, lineage.Point{})
	answer := &pb.RaftSnapshotAnswer{AppliedTerm: applied.Term, AppliedTermBegan: applied.Began, AppliedIndex: applied.Index}
	if resuming, ok := t.resumingBodies(); ok && head.Resumes {
		sink = resuming.Resume(head.Term)
	} else if b := t.bodies.Load(); b != nil {
		sink = (*b).Receive(head.Term)
	}
	if sink != nil {
		answer.Have = sink.Have()
	}
	if err := stream.Send(answer); err != nil {
		return err
	}
	body := bodyAssembler{memory: appendMemory{gate: t.all.ingesting}}
	defer body.reset()
	for {
		chunk, err := stream.Recv()
		if err != nil {
			return err
		}
		if err := t.receiving(head.Term); err != nil {
			return err
		}
		if chunk.Diverged {
			return t.diverged(applied.Index)
		}
		for _, b := range chunk.Bodies {
			if body.size+len(b.Data) > maxBodyBytes || sink == nil {
				return status.Error(codes.InvalidArgument, "the snapshot payload is too large, or this group does not accept payloads")
			}
			if err := body.add(stream.Context(), b); err != nil {
				return err
			}
			if b.More {
				continue
			}
			if err := sink.Adopt(b.Index, b.Term, body.join()); err != nil {
				return status.Error(codes.Aborted, err.Error())
			}
			body.reset()
		}
		if chunk.Settled == nil {
			continue
		}
		if sink != nil {
			if err := sink.Finish(chunk.Settled.By); err != nil {
				return status.Error(codes.Aborted, err.Error())
			}
		}
		return nil
	}
}

// receiving returns an error if a snapshot from this term can no longer be accepted.
func (t *Transport) receiving(term uint64) error {
	if t.ctx.Err() != nil {
		return status.Error(codes.Unavailable, ErrTransportClosed.Error())
	}
	if r := t.raft.Load(); r != nil && r.CurrentTerm() > term {
		return errDeposed
	}
	return nil
}

// snapshotReader reads the state from a stream's chunks.
type snapshotReader struct {
	stream pb.Raft_InstallSnapshotServer
	rest   []byte
}

func (r *snapshotReader) Read(b []byte) (int, error) {
	for len(r.rest) == 0 {
		chunk, err := r.stream.Recv()
		if err != nil {
			return 0, err
		}
		r.rest = chunk.Data
	}
	n := copy(b, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
