package testbed

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

const resolverFile = "/etc/resolv.conf"

// Silent is the delay of a name server that never responds.
const Silent time.Duration = -1

func hostName(id int) string { return nodeName(id) + ".chaos.test" }

// CanServeNames returns nil if this machine supports Config.HostNames.
func CanServeNames() error { return tryIsolated("mount", "--bind", resolverFile, resolverFile) }

// nameServer resolves the nodes' host names to their current addresses.
type nameServer struct {
	nodes   []*Node
	conn    net.PacketConn
	delay   atomic.Int64 // a time.Duration
	delayed atomic.Int64 // the number of queries that the delay has affected
	closed  chan struct{}
	running sync.WaitGroup
	failure atomic.Pointer[error]
}

// startNameServers starts two name servers on the bridge, and makes them the resolvers of this mount namespace.
func (t *Testbed) startNameServers(scratch string) error {
	var settings []byte
	for _, ip := range []string{"10.77.0.252", "10.77.0.253"} {
		if err := run("ip", "addr", "add", ip+"/24", "dev", "br0"); err != nil {
			return err
		}
		conn, err := net.ListenPacket("udp", ip+":53")
		if err != nil {
			return err
		}
		s := &nameServer{nodes: t.Nodes, conn: conn, closed: make(chan struct{})}
		s.spawn(s.serve)
		t.nameServers = append(t.nameServers, s)
		settings = fmt.Appendf(settings, "nameserver %s\n", ip)
	}
	file := filepath.Join(scratch, "resolv.conf")
	if err := os.WriteFile(file, settings, 0o644); err != nil {
		return err
	}
	return run("mount", "--bind", file, resolverFile)
}

// DelayNameServer delays the responses of the first name server. A resolver asks the second one after 5 s.
func (t *Testbed) DelayNameServer(delay time.Duration) (Fault, error) {
	if len(t.nameServers) == 0 {
		return Fault{}, errors.New("the testbed has no name server; set Config.HostNames")
	}
	s := t.nameServers[0]
	s.delayed.Store(0)
	s.delay.Store(int64(delay))
	return Fault{
		Unit:   "delayed DNS queries",
		Count:  func() (int, error) { return int(s.delayed.Load()), nil },
		Repair: func() error { s.delay.Store(0); return nil },
	}, nil
}

// spawn runs work in the background, and keeps the first error for close.
func (s *nameServer) spawn(work func() error) {
	s.running.Go(func() {
		if err := work(); err != nil && !errors.Is(err, net.ErrClosed) {
			s.failure.CompareAndSwap(nil, &err)
		}
	})
}

func (s *nameServer) serve() error {
	for {
		query := make([]byte, 1500)
		size, client, err := s.conn.ReadFrom(query)
		if err != nil {
			return err
		}
		delay := time.Duration(s.delay.Load())
		if delay != 0 {
			s.delayed.Add(1)
		}
		if delay == Silent {
			continue
		}
		s.spawn(func() error {
			select {
			case <-time.After(delay):
				return s.respond(query[:size], client)
			case <-s.closed:
				return nil
			}
		})
	}
}

func (s *nameServer) respond(query []byte, client net.Addr) error {
	var m dnsmessage.Message
	if err := m.Unpack(query); err != nil {
		return err
	}
	m.Response, m.Authoritative, m.RecursionAvailable = true, true, true
	for _, q := range m.Questions {
		switch i := slices.IndexFunc(s.nodes, func(n *Node) bool { return q.Name.String() == hostName(n.ID)+"." }); {
		case i < 0:
			m.RCode = dnsmessage.RCodeNameError
		case q.Type == dnsmessage.TypeA:
			m.Answers = append(m.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: &dnsmessage.AResource{A: s.nodes[i].clusterIP().As4()},
			})
		}
	}
	response, err := m.Pack()
	if err != nil {
		return err
	}
	_, err = s.conn.WriteTo(response, client)
	return err
}

func (s *nameServer) close() error {
	close(s.closed)
	err := s.conn.Close()
	s.running.Wait()
	if failure := s.failure.Load(); failure != nil {
		return errors.Join(fmt.Errorf("name server %s: %w", s.conn.LocalAddr(), *failure), err)
	}
	return err
}
