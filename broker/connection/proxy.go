package connection

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// ProxyProtocol says who must open its connections with a header of the PROXY protocol,
// version 1 or 2, that names the client behind it (B23).
type ProxyProtocol struct {
	On bool
	// Sources are the proxies' addresses. Others are clients themselves. Nil: whoever
	// connects is a proxy.
	Sources []netip.Prefix
}

// expects tells whether a socket is a proxy's.
func (p *ProxyProtocol) expects(nc net.Conn) bool {
	if !p.On || p.Sources == nil {
		return p.On
	}
	source, err := netip.ParseAddrPort(nc.RemoteAddr().String())
	return err == nil && slices.ContainsFunc(p.Sources, func(of netip.Prefix) bool { return of.Contains(source.Addr().Unmap()) })
}

// proxied is a connection that ends at a proxy, by the names of who is behind it.
type proxied struct {
	net.Conn
	remote, local net.Addr
}

func (p *proxied) RemoteAddr() net.Addr { return p.remote }
func (p *proxied) LocalAddr() net.Addr  { return p.local }

// behindProxy reads the header of a proxy, which comes before all else, and not an octet
// more.
func behindProxy(nc net.Conn, timeout time.Duration) (net.Conn, error) {
	if err := nc.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return nil, err
	}
	ends, err := readProxyHeader(nc)
	switch {
	case err != nil:
		return nil, fmt.Errorf("PROXY protocol: %w", err)
	case ends.own:
		return nc, nil
	case ends.client == nil, isLoopback(ends.client) && !isLoopback(nc.RemoteAddr()):
		return &proxied{nc, stranger{nc.RemoteAddr().String()}, nc.LocalAddr()}, nil
	}
	return &proxied{nc, ends.client, ends.server}, nil
}

// stranger is a client whom its proxy does not name, or names as one on its own machine. It is not on
// this machine, even if the proxy is.
type stranger struct{ proxy string }

func isLoopback(a net.Addr) bool {
	tcp, ok := a.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}

func (s stranger) Network() string { return "unknown" }
func (s stranger) String() string  { return s.proxy }

// proxyEnds are the addresses that a header names.
type proxyEnds struct {
	client, server net.Addr // nil: the proxy does not know, or it is no TCP
	own            bool     // the proxy itself is the client: it looks whether we are there
}

const (
	proxySignature = "\r\n\r\n\x00\r\nQUIT\n" // of version 2
	proxyLineMax   = 107                      // octets of a header of version 1
	proxyBytesMax  = 4 << 10                  // of one of version 2, behind its first 16
)

var errNoProxyHeader = errors.New("the header is missing")

// readProxyHeader reads a header of either version.
func readProxyHeader(r io.Reader) (ends proxyEnds, err error) {
	start := make([]byte, len(proxySignature), proxyLineMax)
	if _, err := io.ReadFull(r, start); err != nil {
		return ends, err
	}
	if string(start) == proxySignature {
		return readProxyBinary(r)
	}
	if !bytes.HasPrefix(start, []byte("PROXY ")) {
		return ends, errNoProxyHeader
	}
	for line := start; len(line) < proxyLineMax; {
		line = line[:len(line)+1]
		if _, err := io.ReadFull(r, line[len(line)-1:]); err != nil {
			return ends, err
		}
		if text, whole := strings.CutSuffix(string(line), "\r\n"); whole {
			return parseProxyLine(text)
		}
	}
	return ends, errors.New("the header is not terminated")
}

// parseProxyLine reads "PROXY TCP4 client server port port".
func parseProxyLine(line string) (ends proxyEnds, err error) {
	fields := strings.Split(line, " ")
	if fields[1] == "UNKNOWN" {
		return ends, nil
	}
	if len(fields) != 6 || fields[1] != "TCP4" && fields[1] != "TCP6" {
		return ends, fmt.Errorf("invalid header %q", line)
	}
	var named [2]net.Addr
	for i := range named {
		ip, err := netip.ParseAddr(fields[2+i])
		port, perr := strconv.ParseUint(fields[4+i], 10, 16)
		if err != nil || perr != nil || ip.Is4() != (fields[1] == "TCP4") || ip.Zone() != "" {
			return ends, fmt.Errorf("invalid header %q", line)
		}
		named[i] = tcpAddr(ip, uint16(port))
	}
	return proxyEnds{client: named[0], server: named[1]}, nil
}

// readProxyBinary reads what follows the signature of version 2.
func readProxyBinary(r io.Reader) (ends proxyEnds, err error) {
	var head [4]byte // version and command, family and protocol, length
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return ends, err
	}
	length := int(binary.BigEndian.Uint16(head[2:]))
	if head[0]>>4 != 2 || head[0]&0xf > 1 || length > proxyBytesMax {
		return ends, fmt.Errorf("invalid version 2 header % x", head)
	}
	ends.own = head[0]&0xf == 0
	size := map[byte]int{0x11: 4, 0x21: 16}[head[1]] // of an address of TCP
	var addresses [2 * (16 + 2)]byte
	named := addresses[:2*(size+2)]
	if size == 0 || ends.own {
		named = nil
	}
	if len(named) > length {
		return ends, fmt.Errorf("version 2 header % x is too short for its addresses", head)
	}
	if _, err := io.ReadFull(r, named); err != nil {
		return ends, err
	}
	if named != nil {
		client, _ := netip.AddrFromSlice(named[:size])
		server, _ := netip.AddrFromSlice(named[size : 2*size])
		ports := named[2*size:]
		ends.client, ends.server = tcpAddr(client, binary.BigEndian.Uint16(ports)), tcpAddr(server, binary.BigEndian.Uint16(ports[2:]))
	}
	_, err = io.CopyN(io.Discard, r, int64(length-len(named))) // what else it says
	return ends, err
}

func tcpAddr(ip netip.Addr, port uint16) net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(ip, port))
}
