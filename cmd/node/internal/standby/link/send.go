package link

import (
	"context"
	"io"
	"time"

	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/wait"
)

// sendTimeout limits how long a streamed request may stall, and the wait for its response. The peer can wait a minute for a leader, and
// another for a resource alarm.
const sendTimeout = 3 * time.Minute

// Send is like Call, but streams a request of any length. It cannot repeat the request, so it tries only the URL that worked last.
func (c *Caller) Send(ctx context.Context, peer pair.Peer, name string, request io.Reader) (io.ReadCloser, error) {
	transport, urls, err := c.prepare(&peer)
	if err != nil {
		return nil, err
	}
	a := attempt{transport: transport, peer: &peer, base: urls[0], name: name, alive: sendTimeout, streams: true}
	body, failed := a.run(ctx, request)
	if failed != nil {
		return nil, failed.toError(name, 1)
	}
	return body, nil
}

// streamedRequest restarts a timer whenever the request makes progress, until the timer is stopped.
type streamedRequest struct {
	from    io.Reader
	stalled *time.Timer
	ended   <-chan struct{} // closed before the timer's final stop
}

func (s streamedRequest) Read(p []byte) (int, error) {
	n, err := s.from.Read(p)
	s.stalled.Reset(sendTimeout)
	if wait.Closed(s.ended) { // the transport can go on reading after an early response
		s.stalled.Stop()
	}
	return n, err
}
