// Package controlnet lets a simulation replace the control sockets, so that warrenctl's commands run against simulated nodes.
package controlnet

import (
	"context"
	"net"
)

// Network stands in for the Unix sockets in data directories.
type Network interface {
	Listen(dir string) (net.Listener, error)
	Dial(ctx context.Context, dir string) (net.Conn, error)
}

type key struct{}

// With returns a context in which nodes and commands use n.
func With(ctx context.Context, n Network) context.Context { return context.WithValue(ctx, key{}, n) }

// From returns nil if ctx uses real sockets.
func From(ctx context.Context) Network {
	n, _ := ctx.Value(key{}).(Network)
	return n
}
