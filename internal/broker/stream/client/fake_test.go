package client

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/stream/frame"
)

// balancer is the host name that leads to each node in turn.
const balancer = "balancer"

// nodeNames has the nodes in the order of their references in Metadata.
var nodeNames = []string{"a", "b", "c"}

var errUnreachable = errors.New("the host is unreachable")

// fakeCluster is a set of loopback servers with one stream. Each node advertises its name as its host, and reports it as the cluster name.
// The cluster is also the client's dialer, so no name is looked up.
type fakeCluster struct {
	t           *testing.T
	port        string // that all nodes advertise
	stream      frame.StreamMetadata
	unreachable string            // a node that only the balancer can reach
	listeners   map[string]string // loopback addresses by node
	dialed      []string
	balanced    int
	logins      atomic.Int32
	running     sync.WaitGroup
}

func newFakeCluster(t *testing.T, port string, stream frame.StreamMetadata) *fakeCluster {
	f := &fakeCluster{t: t, port: port, stream: stream, listeners: make(map[string]string)}
	t.Cleanup(f.running.Wait)
	return f
}

func (f *fakeCluster) config(uri string, secure *tls.Config) Config {
	f.t.Helper()
	u, err := ParseURI(uri)
	if err != nil {
		f.t.Fatal(err)
	}
	return Config{URI: u, TLS: secure, Dialer: f}
}

func (f *fakeCluster) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	f.dialed = append(f.dialed, host)
	if err != nil || port != f.port || host == f.unreachable {
		return nil, errUnreachable
	}
	if host == balancer {
		host = nodeNames[f.balanced%len(nodeNames)]
		f.balanced++
	}
	if f.listeners[host] == "" {
		return nil, errUnreachable
	}
	return new(net.Dialer).DialContext(ctx, network, f.listeners[host])
}

// start starts a node, which uses TLS unless secure is nil. The test fails if the client leaves a connection to it open.
func (f *fakeCluster) start(node string, secure *tls.Config) {
	f.t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { l.Close() })
	f.listeners[node] = l.Addr().String()
	f.running.Go(func() {
		for socket, err := l.Accept(); err == nil; socket, err = l.Accept() {
			f.running.Go(func() {
				defer socket.Close()
				defer time.AfterFunc(time.Minute, func() {
					f.t.Errorf("a connection to %s is still open", node)
					socket.Close()
				}).Stop()
				if secure == nil {
					f.serve(node, socket)
				} else {
					f.serve(node, tls.Server(socket, secure))
				}
				socket.(*net.TCPConn).CloseWrite()
				io.Copy(io.Discard, socket) // closing with unread input would reset the connection
			})
		}
	})
}

func (f *fakeCluster) serve(node string, c net.Conn) {
	for {
		payload, err := frame.Read(c, nil, 1024)
		if err != nil {
			return
		}
		id, request, err := frame.Parse(payload)
		if err != nil {
			f.t.Errorf("node %s: %v", node, err)
			return
		}
		for _, response := range f.respond(node, request) {
			if _, err := c.Write(frame.Append(nil, id, response)); err != nil {
				return
			}
		}
	}
}

func (f *fakeCluster) respond(node string, request frame.Command) []frame.Command {
	switch m := request.(type) {
	case *frame.PeerProperties:
		return []frame.Command{&frame.PeerPropertiesResponse{Code: frame.OK, Properties: map[string]string{"cluster_name": node}}}
	case *frame.SaslHandshake:
		return []frame.Command{&frame.SaslHandshakeResponse{Code: frame.OK, Mechanisms: []string{"PLAIN", "EXTERNAL"}}}
	case *frame.SaslAuthenticate:
		f.logins.Add(1)
		if login := m.Mechanism + string(m.Data); login != "PLAIN\x00u\x00p" && login != "EXTERNAL" {
			return []frame.Command{&frame.SaslAuthenticateResponse{Code: frame.AuthenticationFailed}}
		}
		return []frame.Command{&frame.SaslAuthenticateResponse{Code: frame.OK}, &frame.Tune{FrameMax: 1 << 20, Heartbeat: 60}}
	case *frame.Open:
		return []frame.Command{&frame.OpenResponse{Code: frame.OK, Properties: map[string]string{"advertised_host": node, "advertised_port": f.port}}}
	case *frame.Metadata:
		r := &frame.MetadataResponse{Streams: []frame.StreamMetadata{f.stream}}
		port, _ := strconv.Atoi(f.port) // DialContext has matched it with the port of a URI
		for i, name := range nodeNames {
			r.Brokers = append(r.Brokers, frame.Broker{Reference: uint16(i), Host: name, Port: uint32(port)})
		}
		return []frame.Command{r}
	case *frame.Close:
		return []frame.Command{&frame.Response{To: frame.KeyClose, Code: frame.OK}}
	}
	return nil
}
