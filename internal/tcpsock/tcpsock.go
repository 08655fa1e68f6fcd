// Package tcpsock sets and reads the TCP socket options that package net lacks. They work only on Linux.
package tcpsock

import (
	"context"
	"syscall"
)

// smallSegmentBytes leaves room for all headers within 1,280 bytes, the smallest MTU that IPv6 allows.
const smallSegmentBytes = 1100

type smallSegmentsKey struct{}

// WithSmallSegments asks a dialer for a connection that sends and receives only small packets. The dialer must use Control.
func WithSmallSegments(ctx context.Context) context.Context {
	return context.WithValue(ctx, smallSegmentsKey{}, true)
}

// WantsSmallSegments reports whether ctx comes from WithSmallSegments.
func WantsSmallSegments(ctx context.Context) bool { return ctx.Value(smallSegmentsKey{}) != nil }

// Control is a net.Dialer.ControlContext that applies WithSmallSegments.
func Control(ctx context.Context, _, _ string, socket syscall.RawConn) error {
	if !WantsSmallSegments(ctx) {
		return nil
	}
	return limitSegments(socket, smallSegmentBytes)
}

// Counters counts the data segments that a connection has sent. The counts wrap around.
type Counters struct {
	Sent uint32
	Lost uint32 // retransmissions, less those that the receiver reported as duplicates; it can therefore decrease
}
