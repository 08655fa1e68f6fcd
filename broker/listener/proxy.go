package listener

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

// ProxyProtocol specifies which peers must start their connections with a PROXY protocol header (version 1 or 2). The header gives the
// address of the client behind the proxy.
type ProxyProtocol struct {
	On bool
	// Sources are the proxies' addresses. Other peers are direct clients. If Sources is nil,
	// every peer is a proxy.
	Sources []netip.Prefix
}

// expects reports whether the peer is a proxy.
func (p *ProxyProtocol) expects(nc net.Conn) bool {
	if !p.On || p.Sources == nil {
		return p.On
	}
	source, err := netip.ParseAddrPort(nc.RemoteAddr().String())
	return err == nil && slices.ContainsFunc(p.Sources, func(prefix netip.Prefix) bool { return prefix.Contains(source.Addr().Unmap()) })
}

// proxied wraps a connection from a proxy. It reports the addresses given in the PROXY header.
type proxied struct {
	net.Conn
	remote, local net.Addr
}

func (p *proxied) RemoteAddr() net.Addr { return p.remote }
func (p *proxied) LocalAddr() net.Addr  { return p.local }

// behindProxy reads the PROXY header without consuming any of the following bytes.
func behindProxy(nc net.Conn, timeout time.Duration) (net.Conn, error) {
	if err := nc.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return nil, err
	}
	h, err := readProxyHeader(nc)
	switch {
	case err != nil:
		return nil, fmt.Errorf("PROXY protocol: %w", err)
	case h.local:
		return nc, nil
	case h.client == nil, isLoopback(h.client) && !isLoopback(nc.RemoteAddr()):
		return &proxied{nc, unknownAddr{nc.RemoteAddr().String()}, nc.LocalAddr()}, nil
	}
	return &proxied{nc, h.client, h.server}, nil
}

// unknownAddr replaces a client address that is missing or cannot be trusted: a proxy reports no address, a remote proxy reports a loopback
// address, or a WebSocket's origin could be a DNS rebinding attack. It never counts as loopback, even if the peer is local, so
// loopback-only users cannot log in from it.
type unknownAddr struct{ peer string }

func isLoopback(a net.Addr) bool {
	tcp, ok := a.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}

func (a unknownAddr) Network() string { return "unknown" }
func (a unknownAddr) String() string  { return a.peer }

// proxyHeader is the content of a PROXY header.
type proxyHeader struct {
	client, server net.Addr // nil if the proxy does not know the addresses or they are not TCP addresses
	local          bool     // the proxy itself is the client, as in a health check
}

const (
	proxySignature = "\r\n\r\n\x00\r\nQUIT\n" // starts a version 2 header
	proxyLineMax   = 107                      // maximum length of a version 1 header
	proxyBytesMax  = 4 << 10                  // maximum length of a version 2 header, excluding its fixed 16-byte prefix
)

var errNoProxyHeader = errors.New("the header is missing")

// readProxyHeader reads a header of either version. Its errors quote no input, because a malformed header can run into the client's login.
func readProxyHeader(r io.Reader) (h proxyHeader, err error) {
	start := make([]byte, len(proxySignature), proxyLineMax)
	if _, err := io.ReadFull(r, start); err != nil {
		return h, err
	}
	if string(start) == proxySignature {
		return readProxyBinary(r)
	}
	if !bytes.HasPrefix(start, []byte("PROXY ")) {
		return h, errNoProxyHeader
	}
	for line := start; len(line) < proxyLineMax; {
		line = line[:len(line)+1]
		if _, err := io.ReadFull(r, line[len(line)-1:]); err != nil {
			return h, err
		}
		if text, complete := strings.CutSuffix(string(line), "\r\n"); complete {
			return parseProxyLine(text)
		}
	}
	return h, errors.New("the header is not terminated")
}

// parseProxyLine reads "PROXY TCP4 client server port port".
func parseProxyLine(line string) (h proxyHeader, err error) {
	fields := strings.Split(line, " ")
	if fields[1] == "UNKNOWN" {
		return h, nil
	}
	if len(fields) != 6 || (fields[1] != "TCP4" && fields[1] != "TCP6") {
		return h, errors.New("invalid version 1 header: expected TCP4 or TCP6, two addresses and two ports")
	}
	var addrs [2]net.Addr
	for i := range addrs {
		ip, err := netip.ParseAddr(fields[2+i])
		port, perr := strconv.ParseUint(fields[4+i], 10, 16)
		if err != nil || perr != nil || ip.Is4() != (fields[1] == "TCP4") || ip.Zone() != "" {
			return h, errors.New("invalid address or port in a version 1 header")
		}
		addrs[i] = tcpAddr(ip, uint16(port))
	}
	return proxyHeader{client: addrs[0], server: addrs[1]}, nil
}

// readProxyBinary reads what follows the signature of version 2.
func readProxyBinary(r io.Reader) (h proxyHeader, err error) {
	var head [4]byte // version/command (1 byte), family/protocol (1 byte), length (2 bytes)
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return h, err
	}
	length := int(binary.BigEndian.Uint16(head[2:]))
	if head[0]>>4 != 2 || head[0]&0xf > 1 || length > proxyBytesMax {
		return h, fmt.Errorf("invalid version 2 header: unknown version or command, or more than %d bytes", proxyBytesMax)
	}
	h.local = head[0]&0xf == 0
	size := map[byte]int{0x11: 4, 0x21: 16}[head[1]] // address length for TCP over IPv4 and over IPv6
	var addresses [2 * (16 + 2)]byte
	addrs := addresses[:2*(size+2)]
	if size == 0 || h.local {
		addrs = nil
	}
	if len(addrs) > length {
		return h, errors.New("the version 2 header is too short for its addresses")
	}
	if _, err := io.ReadFull(r, addrs); err != nil {
		return h, err
	}
	if addrs != nil {
		client, _ := netip.AddrFromSlice(addrs[:size])
		server, _ := netip.AddrFromSlice(addrs[size : 2*size])
		ports := addrs[2*size:]
		h.client, h.server = tcpAddr(client, binary.BigEndian.Uint16(ports)), tcpAddr(server, binary.BigEndian.Uint16(ports[2:]))
	}
	_, err = io.CopyN(io.Discard, r, int64(length-len(addrs))) // skip the optional fields
	return h, err
}

func tcpAddr(ip netip.Addr, port uint16) net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(ip, port))
}
