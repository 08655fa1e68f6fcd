package node

import (
	"cmp"
	"net"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/listener/httpserver"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/tlsfiles"
)

// listeners describes the node's listeners under RabbitMQ's names.
func (n *Node) listeners() (list []management.Listener) {
	add := func(protocol, addr string, files *tlsfiles.Files, sockets listener.SocketOptions) {
		host, port, err := net.SplitHostPort(addr)
		number, perr := strconv.Atoi(port)
		if err != nil || perr != nil {
			return
		}
		l := management.Listener{Node: n.cfg.Name, Protocol: protocol, IPAddress: host, Port: number, Options: socketOptions(protocol, number, sockets)}
		if files != nil {
			l.CertFile, l.CACertFile = files.Cert, files.CA
		}
		list = append(list, l)
	}
	var none listener.SocketOptions
	add("clustering", n.peerAddr, nil, none)
	for _, addr := range n.clients.Addrs() {
		add("amqp", addr.String(), nil, listener.SocketOptions(n.cfg.Sockets))
	}
	if n.clientsTLS != nil {
		for _, addr := range n.clientsTLS.Addrs() {
			add("amqp/ssl", addr.String(), &n.cfg.TLS, listener.SocketOptions(n.cfg.Sockets))
		}
	}
	for _, s := range []struct {
		of string
		*httpserver.Service
	}{{"", &n.managed}, {"/prometheus", &n.scraped}} {
		if s.Plain != nil {
			add("http"+s.of, s.Plain.Addr().String(), nil, none)
		}
		if s.Secure != nil {
			add("https"+s.of, s.Secure.Addr().String(), &s.Files, none)
		}
	}
	for _, l := range n.plugins.Listeners() {
		add(l.Protocol, l.Addr.String(), l.TLS, l.Sockets)
	}
	return list
}

// socketOptions returns a listener's options under RabbitMQ's names, without those that are left to the kernel.
func socketOptions(protocol string, port int, s listener.SocketOptions) any {
	options := map[string]any{"nodelay": true, "keepalive": true} // package net sets both on accepted sockets
	switch {
	case protocol == "clustering":
		return []any{}
	case strings.HasPrefix(protocol, "http"):
		options = map[string]any{"port": port, "cowboy_opts": map[string]bool{"sendfile": false}} // files are served from memory
	}
	for name, value := range map[string]int{"backlog": s.Backlog, "sndbuf": s.SendBuffer, "recbuf": s.ReceiveBuffer} {
		if value > 0 {
			options[name] = value
		}
	}
	return options
}

// contexts describes the management and Prometheus listeners as RabbitMQ's web contexts.
func (n *Node) contexts() (list []management.Context) {
	for _, l := range n.listeners() {
		c := management.Context{Node: l.Node, IP: l.IPAddress, Port: strconv.Itoa(l.Port), TLS: []any{}, Options: "[{sendfile,false}]"}
		switch l.Protocol {
		case "http", "https":
			c.Description, c.Path = "RabbitMQ Management", n.cfg.Management.Front.Prefix+"/"
		case "http/prometheus", "https/prometheus":
			c.Description, c.Path = "RabbitMQ Prometheus", cmp.Or(n.cfg.MetricsPath, "/metrics")
		default:
			continue
		}
		if l.CertFile != "" {
			files := map[string]string{"certfile": l.CertFile}
			if l.CACertFile != "" {
				files["cacertfile"] = l.CACertFile
			}
			c.TLS = files
		}
		list = append(list, c)
	}
	return list
}
