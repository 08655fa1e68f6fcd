package api

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/dryrun"
)

const (
	// maxAdmissionWait leaves time to respond before the HTTP server's write timeout of one minute.
	maxAdmissionWait = 45 * time.Second
	// maxEarlyBody is the size of the largest body that is read before its request is admitted.
	maxEarlyBody = 16 << 10
)

// restartKey is the context key of a restartFunc.
type restartKey struct{}

// restartFunc returns the context and the limit that were passed to WithTimeLimit, so that the timeout can be restarted.
type restartFunc func() (context.Context, time.Duration)

// WithTimeLimit limits the time that a request may take. If the request needs admission, the time starts again once it is admitted.
func WithTimeLimit(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	restart := restartFunc(func() (context.Context, time.Duration) { return ctx, limit })
	return context.WithTimeout(context.WithValue(ctx, restartKey{}, restart), limit)
}

// markDryRun is like dryrun.Mark. It also marks the context from which a new time limit starts.
func markDryRun(ctx context.Context, w http.ResponseWriter) context.Context {
	if restart, limited := ctx.Value(restartKey{}).(restartFunc); limited {
		unlimited, limit := restart()
		ctx = context.WithValue(ctx, restartKey{}, restartFunc(func() (context.Context, time.Duration) { return dryrun.Mark(unlimited, w), limit }))
	}
	return dryrun.Mark(ctx, w)
}

// withNewTimeLimit starts the time limit of a request again, for one step of a longer response.
func withNewTimeLimit(ctx context.Context) (context.Context, context.CancelFunc) {
	restart, limited := ctx.Value(restartKey{}).(restartFunc)
	if !limited || requestEnded(ctx) != nil { // AfterFunc would end the new context only after a moment
		return context.WithCancel(ctx)
	}
	unlimited, limit := restart()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	stop := context.AfterFunc(unlimited, cancel)
	return ctx, func() { stop(); cancel() }
}

// requestEnded is like ctx.Err, but disregards a time limit that can start again.
func requestEnded(ctx context.Context) error {
	if restart, limited := ctx.Value(restartKey{}).(restartFunc); limited {
		ctx, _ = restart()
	}
	return ctx.Err()
}

// pace calls handle when the request is admitted. Only changes to the definitions need admission. The control socket is exempt, so that an
// operator can act during an overload. Requests without a time limit are also exempt, because they would hold their slots for too long.
func (s *Gate) pace(e *Endpoint, r *http.Request, vhost string, handle func(*http.Request) error) error {
	caller := CallerOf(r.Context())
	restart, limited := r.Context().Value(restartKey{}).(restartFunc)
	if !limited || caller.Operator || !changesDefinitions(e.Method, e.Pattern) {
		return handle(r)
	}
	readBodyEarly(r)
	unlimited, limit := restart()
	waiting, cancel := context.WithTimeout(unlimited, maxAdmissionWait)
	defer cancel()
	ticket, err := s.Admission.Enter(waiting, vhost, 1)
	if err != nil {
		return err
	}
	leave := sync.OnceFunc(ticket.Leave)
	defer leave()
	ctx, cancel := context.WithTimeout(WithCaller(unlimited, caller), limit)
	defer cancel()
	lift := liftFunc(func() context.Context { leave(); return unlimited })
	return handle(r.WithContext(context.WithValue(ctx, liftKey{}, lift)))
}

// liftKey is the context key of a liftFunc.
type liftKey struct{}

// liftFunc releases a request's admission slot, and returns the request's context without the time limit.
type liftFunc func() context.Context

// LiftLimits prepares a request for a long wait after it has made its change. It releases the admission slot and clears the write deadline.
// The returned context has no time limit, and ends when the client disconnects.
func LiftLimits(w http.ResponseWriter, r *http.Request) context.Context {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Time{}) // fails only if there is no connection, and so no deadline
	ctx := r.Context()
	if lift, admitted := ctx.Value(liftKey{}).(liftFunc); admitted {
		ctx = lift()
	} else if restart, limited := ctx.Value(restartKey{}).(restartFunc); limited {
		ctx, _ = restart()
	}
	return WithCaller(ctx, CallerOf(r.Context()))
}

// readBodyEarly buffers a small body before the wait for admission, because net/http notices a disconnect only after the body is read. A
// read error can be ignored here: the body is an http.MaxBytesReader, which returns the same error to the handler.
func readBodyEarly(r *http.Request) (start []byte) {
	start, _ = io.ReadAll(io.LimitReader(r.Body, maxEarlyBody))
	r.Body = io.NopCloser(io.MultiReader(bytes.NewReader(start), r.Body))
	return start
}

// CatchUp is a read barrier that takes at most CatchUpTime.
func (s *Gate) CatchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, CatchUpTime)
	defer cancel()
	return s.Defs.Current(ctx)
}
