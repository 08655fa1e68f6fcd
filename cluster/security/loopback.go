package security

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
)

// ErrNotLoopback is wrapped by RequireLoopback.
var ErrNotLoopback = errors.New("a cluster secret is required for a cluster address that other machines can reach")

// RequireLoopback checks that addr (host or host:port) is a loopback address. Nodes without a secret must use such an address. The only
// accepted host name is "localhost", because other names could resolve differently after the check.
func RequireLoopback(addr string) error {
	host := addr
	if h, _, err := net.SplitHostPort(addr); err == nil {
		host = h
	}
	if host == "localhost" {
		return nil
	}
	ip, err := netip.ParseAddr(host)
	if err == nil && ip.Unmap().IsLoopback() {
		return nil
	}
	return fmt.Errorf("%w: %q is not a loopback address; set --secret or --secret-file, or listen on 127.0.0.1", ErrNotLoopback, addr)
}
