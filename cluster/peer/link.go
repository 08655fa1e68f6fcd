package peer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/warrenmq/warren/cluster/internal/clustertime"
	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

const (
	// beatInterval is the time between heartbeat batches. The heartbeats of all groups go to all peers at the same instant, because wakeups
	// dominate the CPU cost of an idle node. Leases do not lapse, because every group has a heartbeat ready for every batch: Raft queues
	// the next one within 200 ms of a response (see beatAhead).
	beatInterval       = 400 * time.Millisecond
	pingInterval       = time.Second     // keepalive interval of an idle link
	linkTimeout        = 3 * time.Second // time without a response after which a link counts as broken
	slowTimeout        = time.Second     // time without a response after which this node looks for another path to the peer, such as a relay
	maxInFlightBatches = 512             // maximum number of heartbeat batches awaiting a response
)

var (
	errDown       = errors.New("the connection to the peer is down")
	errNoResponse = errors.New("the peer is not responding")
)

// link batches the heartbeats of all groups to one peer.
type link struct {
	wake    chan struct{} // signaled when the first heartbeat of a batch is queued
	trouble chan struct{} // signals the router that the link is down or slow

	observeClock func(r clustertime.Reading, sent time.Time) // may be nil
	responded    func()                                      // called after each response; may be nil

	mu       sync.Mutex
	isOpen   bool
	opened   chan struct{} // closed when the link next comes up; nil if there are no waiters
	cause    error         // the error that took the link down
	waiting  []*beat
	alarms   uint32 // this node's resource alarms, sent with every message
	urgent   bool   // whether the next message must be sent without delay, as when the alarms have changed
	number   uint64
	inFlight []beatBatch // batches awaiting a response, oldest first
	slow     *time.Timer // fires when the oldest batch in flight is overdue
	failing  time.Time   // time at which the link went down or became slow; zero while the link is healthy

	roundTrip  time.Duration  // round-trip time of the latest answered batch
	peerDelays *pb.RaftDelays // delays reported in the peer's latest response; may be nil
}

// beat is a heartbeat of one group.
type beat struct {
	wire pb.RaftBeat
	sent time.Time
	// done is called once with the response or an error. It runs on the link's goroutine and must not block.
	done func(answer *pb.RaftBeatAnswer, err error)
}

type beatBatch struct {
	number uint64
	sent   time.Time
	beats  []*beat
}

func newLink() *link {
	l := &link{wake: make(chan struct{}, 1), trouble: make(chan struct{}, 1), cause: errDown, failing: time.Now()}
	l.slow = time.AfterFunc(slowTimeout, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.checkHealth()
	})
	l.slow.Stop()
	return l
}

// checkHealth records whether the link is down or slow, and if so asks the router to find another path. On a healthy link, it schedules the
// next check for when the oldest unanswered batch becomes overdue. The caller holds l.mu.
func (l *link) checkHealth() {
	l.slow.Stop()
	left := slowTimeout
	if len(l.inFlight) > 0 {
		left -= time.Since(l.inFlight[0].sent)
	}
	if l.isOpen && left > 0 {
		l.failing = time.Time{}
		if len(l.inFlight) > 0 {
			l.slow.Reset(left)
		}
		return
	}
	if l.failing.IsZero() {
		l.failing = time.Now()
	}
	wait.Signal(l.trouble)
}

// healthy reports whether the link is up and the peer answers in time.
func (l *link) healthy() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failing.IsZero()
}

// unhealthyFor returns how long the link has been down or slow.
func (l *link) unhealthyFor() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failing.IsZero() {
		return 0
	}
	return time.Since(l.failing)
}

func (l *link) isUp() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.isOpen
}

func (l *link) up() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isOpen, l.cause = true, nil
	l.checkHealth()
	l.urgent = l.alarms != 0
	if l.opened != nil {
		close(l.opened)
		l.opened = nil
	}
}

// comesUp returns a channel that is closed when the link comes up. It returns nil if the link is already up.
func (l *link) comesUp() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isOpen {
		return nil
	}
	if l.opened == nil {
		l.opened = make(chan struct{})
	}
	return l.opened
}

// down marks the link as down and fails all queued and in-flight heartbeats.
func (l *link) down(cause error) {
	l.mu.Lock()
	l.isOpen, l.cause = false, fmt.Errorf("%w: %w", errDown, cause)
	lost := l.waiting
	for _, batch := range l.inFlight {
		lost = append(lost, batch.beats...)
	}
	l.waiting, l.inFlight = nil, nil
	l.checkHealth()
	cause = l.cause
	l.mu.Unlock()
	for _, b := range lost {
		b.done(nil, cause)
	}
}

// add queues a heartbeat for the next batch to the peer.
func (l *link) add(b *beat) error {
	l.mu.Lock()
	if !l.isOpen {
		defer l.mu.Unlock()
		return l.cause
	}
	l.waiting = append(l.waiting, b)
	first := len(l.waiting) == 1
	l.mu.Unlock()
	if first {
		wait.Signal(l.wake)
	}
	return nil
}

// withdraw removes a queued heartbeat, unless it has already been sent.
func (l *link) withdraw(b *beat) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting = slices.DeleteFunc(l.waiting, func(w *beat) bool { return w == b })
}

// setAlarms sets the resource alarms to include in all further messages.
func (l *link) setAlarms(alarms uint32) {
	l.mu.Lock()
	l.urgent = l.urgent || alarms != l.alarms
	l.alarms = alarms
	l.mu.Unlock()
	wait.Signal(l.wake)
}

// sendNow sends the next message without delay, even if it is empty.
func (l *link) sendNow() {
	l.mu.Lock()
	l.urgent = true
	l.mu.Unlock()
	wait.Signal(l.wake)
}

type linkStream = grpc.BidiStreamingClient[pb.RaftBeats, pb.RaftBeatAnswers]

// run sends heartbeats and receives responses until the gRPC stream fails. It drops the connection if the peer stops responding.
func (l *link) run(ctx context.Context, cancel context.CancelFunc, stream linkStream, breakConn func()) error {
	var broken error
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		broken = l.receive(stream)
	}()
	err := l.send(ctx, stream, ended, breakConn)
	if errors.Is(err, errNoResponse) {
		breakConn()
	}
	cancel()
	<-ended
	if err == nil {
		err = broken
	}
	return err
}

// send is the sending half of l.run. If the gRPC stream ends, send returns nil and l.receive reports the reason.
func (l *link) send(ctx context.Context, stream linkStream, ended <-chan struct{}, breakConn func()) error {
	ping := time.NewTimer(pingInterval)
	defer ping.Stop()
	if l.observeClock != nil {
		ping.Reset(0) // ping immediately, because a starting node waits for its peers' clock readings
	}
	departure := time.NewTimer(beatInterval)
	departure.Stop()
	defer departure.Stop()
	stuck := time.AfterFunc(linkTimeout, breakConn)
	stuck.Stop()
	defer stuck.Stop()
	for {
		idle := false
		select {
		case <-l.wake:
			departure.Reset(l.untilDeparture())
			continue
		case <-departure.C:
		case <-ping.C:
			idle = true
		case <-ended:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
		ping.Reset(l.untilPing())
		beats, err := l.take(idle)
		if err != nil {
			return err
		}
		if beats == nil {
			continue
		}
		stuck.Reset(linkTimeout)
		err = stream.Send(beats)
		stuck.Stop()
		if err != nil {
			return nil
		}
	}
}

// untilPing returns the time until the next keepalive, or until the oldest batch times out if that is sooner.
func (l *link) untilPing() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.inFlight) == 0 {
		return pingInterval
	}
	return min(pingInterval, linkTimeout-time.Since(l.inFlight[0].sent))
}

// untilDeparture returns the time until the next heartbeat batch is due. It is due at once if it is urgent.
func (l *link) untilDeparture() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.urgent {
		return 0
	}
	return tick.Until(beatInterval)
}

// take builds the next message from the queued heartbeats. On an idle link it builds an empty keepalive, unless an earlier message is still
// in flight.
func (l *link) take(idle bool) (*pb.RaftBeats, error) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.inFlight) > 0 && (now.Sub(l.inFlight[0].sent) >= linkTimeout || len(l.inFlight) >= maxInFlightBatches) {
		return nil, errNoResponse
	}
	if len(l.waiting) == 0 && !l.urgent && (!idle || len(l.inFlight) > 0) {
		return nil, nil
	}
	l.number++
	l.urgent = false
	msg := &pb.RaftBeats{Number: l.number, Beats: make([]*pb.RaftBeat, len(l.waiting)), Alarms: l.alarms}
	for i, b := range l.waiting {
		b.sent = now
		msg.Beats[i] = &b.wire
	}
	l.inFlight = append(l.inFlight, beatBatch{number: l.number, sent: now, beats: l.waiting})
	l.waiting = nil
	if len(l.inFlight) == 1 {
		l.checkHealth()
	}
	return msg, nil
}

func (l *link) receive(stream linkStream) error {
	for {
		answers, err := stream.Recv()
		if err != nil {
			return err
		}
		batch, err := l.answered(answers)
		if err != nil {
			return err
		}
		if l.observeClock != nil {
			l.observeClock(clustertime.Reading{Wall: answers.WallTime, Cluster: answers.ClusterTime}, batch.sent)
		}
		for i, b := range batch.beats {
			b.done(answers.Answers[i], nil)
		}
		if l.responded != nil {
			l.responded()
		}
	}
}

func (l *link) answered(answers *pb.RaftBeatAnswers) (beatBatch, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.inFlight) == 0 || l.inFlight[0].number != answers.Number || len(l.inFlight[0].beats) != len(answers.Answers) {
		return beatBatch{}, fmt.Errorf("unexpected response to heartbeat batch %d", answers.Number)
	}
	batch := l.inFlight[0]
	l.roundTrip, l.peerDelays = time.Since(batch.sent), answers.Delays
	l.inFlight[0] = beatBatch{}
	l.inFlight = l.inFlight[1:]
	l.checkHealth()
	return batch, nil
}
