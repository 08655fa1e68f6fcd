package peer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	pb "github.com/warrenmq/warren/proto"
)

// absentCheck is how often a request that is waiting for an unreachable peer checks whether it is still needed.
const absentCheck = 200 * time.Millisecond

// AppendEntries sends a request outside the pipeline. Raft uses it for heartbeats, for the first requests to a follower, and after a
// failure.
//
// If the peer is down, AppendEntries keeps retrying, because an error would make Raft back off for up to ten seconds and delay a restarted
// peer's catch-up. The retries carry no entries. Once one succeeds, Raft sends the entries again.
func (t *Transport) AppendEntries(id raft.ServerID, _ raft.ServerAddress, r *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if err := t.checkLeading(r.Term); err != nil {
		return err
	}
	if isHeartbeat(r) {
		return t.beat(id, r, resp)
	}
	if err := t.checkTerm(r); err != nil {
		return err
	}
	for waited := false; ; waited = true {
		err := t.appendOnce(id, r, resp)
		if err == nil && waited {
			t.prompt()
		}
		switch status.Code(err) {
		case codes.Unavailable, codes.NotFound, codes.FailedPrecondition, codes.PermissionDenied:
		default:
			return err
		}
		r.Entries = nil
		if !t.awaitPeer(id, r.Term) {
			return fmt.Errorf("append to %s: %w", id, err)
		}
	}
}

// prompt proposes a Raft barrier after a peer becomes reachable again. The barrier makes Raft send the peer's missing entries immediately,
// instead of with the next proposal.
func (t *Transport) prompt() {
	if r := t.raft.Load(); r != nil {
		go r.Barrier(t.all.cfg.CallTimeout) // the goroutine exits once Raft has queued the barrier, or after the timeout
	}
}

// awaitPeer waits before the next attempt to reach a peer. It returns false if the request is no longer needed.
func (t *Transport) awaitPeer(id raft.ServerID, term uint64) bool {
	c, err := t.all.cfg.Conns.conn(string(id))
	if err != nil {
		return false
	}
	select {
	case <-c.link.comesUp():
	case <-time.After(absentCheck):
	case <-t.ctx.Done():
	}
	r := t.raft.Load()
	if r == nil || t.ctx.Err() != nil || r.State() != raft.Leader || r.CurrentTerm() != term {
		return false
	}
	f := r.GetConfiguration()
	if f.Error() != nil {
		return false
	}
	return slices.ContainsFunc(f.Configuration().Servers, func(s raft.Server) bool { return s.ID == id })
}

func (t *Transport) appendOnce(id raft.ServerID, r *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	stream, cancel, err := t.openAppend(id)
	if err != nil {
		return err
	}
	defer cancel()
	for _, part := range splitAppend(r) {
		sent := time.Now()
		if err := t.sendAppend(stream, part); err != nil {
			if t.ctx.Err() != nil || err != io.EOF {
				return err
			}
			_, err = stream.Recv() // Send reports only that the stream has ended; Recv has the reason
			return err
		}
		answer, err := stream.Recv()
		if err != nil {
			return err
		}
		if err := t.recordResponse(id, part, sent, answer, resp); err != nil || !resp.Success {
			return err
		}
	}
	return nil
}

type appendStream = grpc.BidiStreamingClient[pb.RaftAppendChunk, pb.RaftAppendAnswer]

func (t *Transport) openAppend(id raft.ServerID) (appendStream, context.CancelFunc, error) {
	client, _, err := t.client(id)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithCancel(t.withRecoveryStamp(t.ctx))
	stream, err := client.Append(metadata.AppendToOutgoingContext(ctx, keyGroup, strconv.FormatUint(t.group, 10)))
	if err != nil {
		cancel()
		return nil, nil, err
	}
	return stream, cancel, nil
}

// sendAppend sends a request unless the transport is closed. The check is needed because the gRPC stream may briefly outlive Close.
func (t *Transport) sendAppend(stream appendStream, r *raft.AppendEntriesRequest) error {
	if size := placeholderSize(r); size > 0 {
		endTurn, err := t.all.loading.Reserve(stream.Context(), size)
		if err != nil {
			return io.EOF // this is how SendMsg reports that the stream has ended
		}
		defer t.all.loading.Release(size, endTurn)
		r, err = t.replacePlaceholders(r)
		if err != nil {
			return err
		}
	}
	if t.ctx.Err() != nil {
		return ErrTransportClosed
	}
	for _, frame := range encodeAppend(r) {
		if err := stream.SendMsg(frame); err != nil {
			return err
		}
	}
	return nil
}

// errNotStored means that the follower could not write the entries to disk, although its log matches the leader's log.
var errNotStored = errors.New("the entries could not be stored")

// recordResponse converts a follower's response into Raft's type and counts it toward the Raft lease. The response gives the follower's
// last index from before it stored r.
//
// If the follower failed to store r, recordResponse returns an error instead of a rejection. Raft would mistake a rejection for a log
// mismatch, search backward for a matching entry, and finally send an unnecessary snapshot.
func (t *Transport) recordResponse(id raft.ServerID, r *raft.AppendEntriesRequest,
	sent time.Time, a *pb.RaftAppendAnswer, resp *raft.AppendEntriesResponse) error {
	if a.Error != "" {
		return fmt.Errorf("node %s returned an error: %s", id, a.Error)
	}
	resp.RPCHeader = header(string(id))
	resp.Term, resp.LastLog, resp.Success, resp.NoRetryBackoff = a.Term, a.LastLog, a.Success, a.NoRetryBackoff
	if a.Success && a.Term == r.Term {
		reached := a.LastLog
		if n := len(r.Entries); n > 0 {
			reached = max(reached, r.Entries[n-1].Index)
		}
		t.acknowledged(r.Term, id, sent, reached)
	}
	if !a.Success && a.Term == r.Term && a.NoRetryBackoff {
		t.checkFollower(r.Term, string(id), sent, a.LastLog)
	}
	if !a.Success && a.Term == r.Term && !a.NoRetryBackoff { // a log mismatch would have set NoRetryBackoff, so this is a storage failure
		return fmt.Errorf("node %s returned an error: %w", id, errNotStored)
	}
	return nil
}

// Append serves a gRPC stream from one group's leader. It reads and decodes the next request while Raft processes the current request.
func (ts *Transports) Append(stream pb.Raft_AppendServer) error {
	ctx := stream.Context()
	md, _ := metadata.FromIncomingContext(ctx)
	name := md.Get(keyGroup)
	if len(name) != 1 {
		return status.Error(codes.InvalidArgument, "the append stream has no group ID")
	}
	group, err := strconv.ParseUint(name[0], 10, 64)
	if err != nil {
		return status.Errorf(codes.InvalidArgument, "the append stream has an invalid group ID %q", name[0])
	}
	t, err := ts.findForCaller(ctx, group)
	if err != nil {
		return err
	}
	caller, _ := CallerOf(ctx)
	t.follows(caller.ServerID)
	asked := make(chan chan raft.RPCResponse, ts.cfg.InFlight)
	ended := make(chan error, 1)
	go func() { ended <- t.readAppends(stream, caller.ServerID, asked) }() // exits when this handler returns and the stream ends
	return t.sendAppendResponses(stream, asked, ended)
}

func (t *Transport) readAppends(stream pb.Raft_AppendServer, leader string, asked chan<- chan raft.RPCResponse) error {
	var assembler appendAssembler
	defer assembler.reset()
	memory := appendMemory{gate: t.all.receiving}
	defer memory.release()
	from := header(leader)
	for {
		var chunk appendChunk
		if err := stream.RecvMsg(&chunk); err != nil {
			return err
		}
		r, err := assembler.add(&chunk)
		if err != nil {
			return status.Error(codes.InvalidArgument, err.Error())
		}
		if r == nil {
			if err := memory.growTo(stream.Context(), assembler.memory()); err != nil {
				return err
			}
			continue
		}
		if err := t.checkRecoveryEpoch(r.Term); err != nil {
			return err
		}
		if err := t.checkUsable(leader); err != nil {
			return err
		}
		if err := t.checkHistory(r); err != nil {
			return err
		}
		t.noteLeader(leader, r.Term)
		r.RPCHeader = from
		commitCompared(r)
		t.skipApplied(r)
		answer := make(chan raft.RPCResponse, 1)
		rpc := raft.RPC{Command: r, RespChan: memory.releaseAtResponse(stream.Context(), answer)}
		select {
		case t.consumer <- rpc:
		case <-stream.Context().Done():
			return stream.Context().Err()
		case <-t.ctx.Done():
			return status.Error(codes.NotFound, ErrTransportClosed.Error())
		}
		select {
		case asked <- answer:
		case <-stream.Context().Done():
			return stream.Context().Err()
		}
	}
}

// sendAppendResponses sends Raft's responses in the order of the requests.
func (t *Transport) sendAppendResponses(stream pb.Raft_AppendServer, asked <-chan chan raft.RPCResponse, ended <-chan error) error {
	for {
		var answer chan raft.RPCResponse
		select {
		case answer = <-asked:
		case err := <-ended:
			return err
		case <-t.ctx.Done():
			return status.Error(codes.NotFound, ErrTransportClosed.Error())
		}
		select {
		case a := <-answer:
			if err := stream.Send(appendAnswer(a)); err != nil {
				return err
			}
		case err := <-ended:
			return err
		case <-t.ctx.Done():
			return status.Error(codes.NotFound, ErrTransportClosed.Error())
		}
	}
}

func appendAnswer(a raft.RPCResponse) *pb.RaftAppendAnswer {
	if a.Error != nil {
		return &pb.RaftAppendAnswer{Error: a.Error.Error()}
	}
	resp, ok := a.Response.(*raft.AppendEntriesResponse)
	if !ok {
		return &pb.RaftAppendAnswer{Error: fmt.Sprintf("unexpected response type %T", a.Response)}
	}
	return &pb.RaftAppendAnswer{Term: resp.Term, LastLog: resp.LastLog, Success: resp.Success, NoRetryBackoff: resp.NoRetryBackoff}
}
