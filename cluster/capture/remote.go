package capture

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/xslices"
	pb "github.com/warrenmq/warren/proto"
)

// replyTimeout bounds the wait for one reply from a peer. It exceeds the peer's own timeouts, so the peer's error arrives first.
const replyTimeout = time.Minute

// remoteSource is a capture of a replica on another node. That node keeps the capture while the gRPC stream is open.
type remoteSource struct {
	stream pb.Backup_CaptureClient
	cancel context.CancelFunc
	data   []byte // bytes received but not yet read
}

func (s *Service) remoteReadIndex(ctx context.Context, node string, group uint64, step *pb.BackupStep) (*pb.BackupReadIndexReply, error) {
	conn, err := s.cfg.Conn(node)
	if err != nil {
		return nil, err
	}
	reply, err := pb.NewBackupClient(conn).ReadIndex(ctx, &pb.BackupReadIndexRequest{Group: group, Step: step})
	if err != nil {
		return nil, fmt.Errorf("node %s: %w", s.cfg.NodeName(node), fromStatus(err))
	}
	return reply, nil
}

func (s *Service) startRemote(ctx context.Context, node string, group uint64, queues []queue.ID, needsSteps, onlyIfComplete bool) (source, error) {
	conn, err := s.cfg.Conn(node)
	if err != nil {
		return nil, err
	}
	src := new(remoteSource)
	var reply *pb.BackupCaptureReply
	ctx, src.cancel = context.WithCancel(ctx)
	if src.stream, err = pb.NewBackupClient(conn).Capture(ctx); err != nil {
		err = fromStatus(err)
	} else {
		reply, err = src.call(&pb.BackupCaptureRequest{Group: group, Queues: convert[uint64](queues), OnlyIfComplete: onlyIfComplete})
	}
	if err == nil && needsSteps && !reply.SupportsSteps {
		err = errNoSteps
	}
	if err != nil {
		src.close()
		return nil, err
	}
	return src, nil
}

func convert[To, From ~uint64](from []From) []To {
	return xslices.Map(from, func(v From) To { return To(v) })
}

// incompleteStatus is errIncomplete for another node. It has a code in its details, because peer admission uses the same gRPC code.
func incompleteStatus(text string) error {
	s, err := status.New(codes.FailedPrecondition, text).WithDetails(wrapperspb.String(string(errcode.ReplicaIncomplete)))
	return cmp.Or(err, s.Err())
}

func codeOf(s *status.Status) errcode.Code {
	var sent errcode.Code
	for _, detail := range s.Details() {
		if v, ok := detail.(*wrapperspb.StringValue); ok {
			sent = errcode.Code(v.Value)
		}
	}
	return errcode.Received(sent, s.Message())
}

// fromStatus converts a gRPC error into an operator-facing error.
func fromStatus(err error) error {
	switch s, ok := status.FromError(err); {
	case err == nil || !ok:
		return err
	case s.Code() == codes.Unimplemented:
		return errNoBackups
	case s.Code() == codes.Aborted:
		return errNoLeader
	case s.Code() == codes.FailedPrecondition && codeOf(s) == errcode.ReplicaIncomplete:
		return errIncomplete
	case s.Code() == codes.NotFound:
		return errMoving
	case s.Code() == codes.Unavailable:
		return fmt.Errorf("it is unreachable: %s", s.Message())
	default:
		return errors.New(s.Message())
	}
}

// call sends the request and returns the next reply. If the request is nil, call only receives.
func (src *remoteSource) call(request *pb.BackupCaptureRequest) (*pb.BackupCaptureReply, error) {
	timeout := time.AfterFunc(replyTimeout, src.cancel)
	if request != nil {
		if err := src.stream.Send(request); err != nil && err != io.EOF { // if Send returns EOF, Recv returns the actual error
			timeout.Stop()
			return nil, fromStatus(err)
		}
	}
	reply, err := src.stream.Recv()
	if !timeout.Stop() {
		return nil, fmt.Errorf("it has not responded for %v", replyTimeout)
	}
	return reply, fromStatus(err)
}

func (src *remoteSource) close() { src.cancel() }

func (src *remoteSource) step(request *pb.BackupCaptureRequest) (*pb.BackupCaptureReply, error) {
	return src.call(request)
}

func (src *remoteSource) cut() (messages, bytes uint64, err error) {
	reply, err := src.call(&pb.BackupCaptureRequest{})
	return reply.GetMessages(), reply.GetBytes(), err
}

func (src *remoteSource) read(queues []queue.ID, copied map[queue.ID]queue.Position, emit func(backup.Record) error) error {
	reply, err := src.call(&pb.BackupCaptureRequest{
		Queues: convert[uint64](queues), Copied: encodePositions(queues, copied), Format: backup.Version2,
	})
	if err != nil {
		return err
	}
	src.data = reply.Data
	r, err := backup.NewReader(src)
	for err == nil {
		var record backup.Record
		if record, err = r.Next(); err == io.EOF {
			return nil
		} else if err == nil {
			err = emit(record)
		}
	}
	if e, ok := errors.AsType[*backup.Error](err); ok && !errors.Is(e, backup.ErrCorrupt) {
		return e.Cause // drop the error's offset: it refers to the gRPC stream, but users would look for it in the backup file
	}
	return err
}

// Read implements io.Reader over the backup data in the peer's replies.
func (src *remoteSource) Read(p []byte) (int, error) {
	for len(src.data) == 0 {
		reply, err := src.call(nil)
		if err != nil {
			return 0, err
		}
		src.data = reply.Data
	}
	n := copy(p, src.data)
	src.data = src.data[n:]
	return n, nil
}

// server handles the capture requests that a remoteSource on another node sends.
type server struct {
	pb.UnimplementedBackupServer
	service *Service
}

func (s server) ReadIndex(ctx context.Context, request *pb.BackupReadIndexRequest) (*pb.BackupReadIndexReply, error) {
	g, ok := s.service.cfg.Group(request.Group)
	if !ok {
		return nil, errNoReplica
	}
	return leaderBarrier(ctx, g, request.Step, true)
}

func (s server) Capture(stream pb.Backup_CaptureServer) error {
	err := s.capture(stream)
	switch {
	case errors.Is(err, errNoLeader):
		return status.Error(codes.Aborted, err.Error())
	case errors.Is(err, errMoving):
		return status.Error(codes.NotFound, err.Error())
	case errors.Is(err, errIncomplete):
		return incompleteStatus(errIncomplete.Error()) // nodes before 0.5.0 compare this text
	}
	return err
}

func (s server) capture(stream pb.Backup_CaptureServer) error {
	request, err := stream.Recv()
	if err != nil {
		return err
	}
	src, err := s.service.startLocal(stream.Context(), request.Group, convert[queue.ID](request.Queues), request.OnlyIfComplete)
	if err != nil {
		return err
	}
	defer src.close()
	request, err = serveCut(stream, src)
	if err != nil {
		return err
	}
	w, err := backup.NewWriterVersion(replyWriter{stream}, backup.Header{}, min(max(request.Format, backup.Version), backup.Version2))
	if err != nil {
		return err
	}
	if err := src.read(convert[queue.ID](request.Queues), decodePositions(request.Copied), w.WriteSupported); err != nil {
		return err
	}
	return w.Close()
}

// serveCut handles the cut and step requests of a started capture until the request to read the queues arrives. It returns that request.
func serveCut(stream pb.Backup_CaptureServer, src source) (*pb.BackupCaptureRequest, error) {
	reply := &pb.BackupCaptureReply{SupportsSteps: true}
	for cut := false; !cut; {
		request, err := replyAndReceive(stream, reply)
		if err != nil {
			return nil, err
		}
		if request.Step == nil {
			reply, cut = new(pb.BackupCaptureReply), true
			reply.Messages, reply.Bytes, err = src.cut()
		} else {
			cut = request.Step.Kind == pb.BackupStep_CUT
			reply, err = src.step(request)
		}
		if err != nil {
			return nil, err
		}
	}
	return replyAndReceive(stream, reply)
}

func replyAndReceive(stream pb.Backup_CaptureServer, reply *pb.BackupCaptureReply) (*pb.BackupCaptureRequest, error) {
	if err := stream.Send(reply); err != nil {
		return nil, err
	}
	return stream.Recv()
}

type replyWriter struct{ stream pb.Backup_CaptureServer }

func (w replyWriter) Write(p []byte) (int, error) {
	if err := w.stream.Send(&pb.BackupCaptureReply{Data: bytes.Clone(p)}); err != nil { // copy p, because gRPC may still use it after Send returns
		return 0, err
	}
	return len(p), nil
}
