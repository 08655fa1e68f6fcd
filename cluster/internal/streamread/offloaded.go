package streamread

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/cluster/internal/objectcache"
)

// A replica does not wait for the object store. It starts a fetch and fails, so the waiting happens here, where it can be canceled.

// These codes tell another node that the replica works, but does not have the offloaded messages.
const (
	codeFetching   = codes.Aborted    // they are on their way, so the node should ask again
	codeStoreFails = codes.OutOfRange // the replica cannot read from the object store
)

var (
	errRemoteStore    = errors.New("the replica is waiting for the object store")
	errRemoteFetching = fmt.Errorf("%w", errRemoteStore) // and its fetch makes progress
)

// fetchWait waits for the fetches of one read.
type fetchWait struct{ since time.Time }

// await blocks briefly if err means that the messages are being fetched. It reports whether to repeat the read on the same replica.
func (w *fetchWait) await(ctx context.Context, err error) bool {
	pending, fetching := errors.AsType[*objectcache.Pending](err)
	if !fetching {
		return false
	}
	if w.since.IsZero() {
		w.since = time.Now()
	}
	pending.Wait(ctx)
	return ctx.Err() == nil
}

// isLong reports whether the read has waited longer than a working store usually takes.
func (w *fetchWait) isLong() bool {
	return !w.since.IsZero() && time.Since(w.since) >= objectcache.MaxWait
}

// withFetches repeats a read for another node while its messages are being fetched. It returns well within responseTimeout, because a
// timeout would make the replica look unreachable.
func withFetches(ctx context.Context, read func() error) error {
	var fetch fetchWait
	for {
		if err := read(); err == nil || fetch.isLong() || !fetch.await(ctx, err) {
			return err
		}
	}
}

func toStatus(err error) error {
	code := codes.Unavailable
	if _, fetching := errors.AsType[*objectcache.Pending](err); fetching {
		code = codeFetching
	} else if errors.Is(err, objectcache.ErrUnavailable) {
		code = codeStoreFails
	}
	return status.Error(code, err.Error())
}
