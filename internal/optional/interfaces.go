package optional

import (
	"context"
	"net"
)

// These optional interfaces are declared here so that an implementation in another package can have a compile-time check.

// SocketCloser is an optional part of a core.Conn. It bounds a close whose cleanup waits for the cluster or the disk.
type SocketCloser interface {
	// CloseSocket may be called on any goroutine, even after the connection has ended.
	CloseSocket()
}

// MovingListener is a net.Listener that replaces its socket when the host's address changes.
type MovingListener interface {
	ConfigureSockets(configure func(net.Listener) error) error
}

// Fetching is an error of leader.Log.Message for a message that is on its way from an object store. The log never waits for the store,
// because the engine's goroutine may be the caller.
type Fetching interface {
	error
	// Wait blocks briefly, until it is worth repeating the read.
	Wait(ctx context.Context)
}

// GroupLister is an optional part of a datadir.HardState. Without it, a node cannot detect an incomplete data directory.
type GroupLister interface {
	Groups() []uint64
}

// StallWatcher is an optional part of a datadir.HardState.
type StallWatcher interface {
	// Run fails if a write stalls.
	Run(ctx context.Context) error
}

// Resumer is a peer.Bodies that can continue the transfer of an earlier leader. The index that its Send returns also covers the messages
// that earlier leaders omitted. Sink is peer.BodySink, which this package cannot import.
type Resumer[Sink any] interface {
	// Resume is like Receive, for a sender that is a Resumer too.
	Resume(term uint64) Sink
}

// Pauser is a peer.Bodies that takes turns with other groups. A throttle must not delay it during its turn, because a majority may depend
// on the next group's transfer.
type Pauser interface {
	// SendPausing is like Send, but the throttle waits in pause instead of in to.
	SendPausing(serverID string, have, through uint64, to func(index, term uint64, payload []byte) error, pause func() error) (uint64, error)
}

// VHostLease is an optional part of a core.Lease. Without it, a read also waits for the changes of other virtual hosts.
type VHostLease interface {
	AwaitVisibleIn(ctx context.Context, vhost string) error
}

// Locator is an optional part of a node.Identity that is not a real directory. It returns the fields of a bucketclaim.Location.
type Locator interface {
	Location() (directory, mount string)
}
