package client

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/internal/stream/frame"
)

// serverTLS returns the settings of a node whose certificate has the given names.
func serverTLS(t *testing.T, ca *tlstest.CA, names ...string) *tls.Config {
	certificate := ca.Sign(t, "server", func(c *x509.Certificate) { c.DNSNames = names })
	return &tls.Config{Certificates: []tls.Certificate{certificate}, ClientCAs: ca.Roots()}
}

func TestDialWithTLS(t *testing.T) {
	const (
		secure    = "rabbitmq-stream+tls://u:p@a"
		portHint  = "check the port"
		tlsFailed = "TLS handshake failed: "
	)
	ca := tlstest.NewCA(t)
	trusting := &tls.Config{RootCAs: ca.Roots()}
	identified := &tls.Config{RootCAs: ca.Roots(), Certificates: []tls.Certificate{ca.Sign(t, "client")}}
	valid, misnamed, mutual := serverTLS(t, ca, "a"), serverTLS(t, ca, "other"), serverTLS(t, ca, "a")
	mutual.ClientAuth = tls.RequireAndVerifyClientCert
	for name, test := range map[string]struct {
		uri            string
		client, server *tls.Config
		want           string // part of the error; empty for success
	}{
		"trusted":                    {secure, trusting, valid, ""},
		"unknown authority":          {secure, &tls.Config{RootCAs: tlstest.NewCA(t).Roots()}, valid, tlsFailed + "tls: failed to verify certificate"},
		"wrong name":                 {secure, trusting, misnamed, tlsFailed + "tls: failed to verify certificate"},
		"name in the URI":            {secure + "?server_name_indication=other", trusting, misnamed, ""},
		"verification disabled":      {secure + "?verify=verify_none", nil, misnamed, ""},
		"client certificate":         {"rabbitmq-stream+tls://a?auth_mechanism=external", identified, mutual, ""},
		"missing client certificate": {secure, trusting, mutual, tlsFailed + "remote error: tls: certificate required"},
		"TLS to a plain port":        {secure, trusting, nil, portHint},
		"no TLS to a TLS port":       {"rabbitmq-stream://u:p@a:5551", nil, valid, portHint},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFakeCluster(t, "5551", frame.StreamMetadata{Code: frame.OK})
			f.start("a", test.server)
			c, err := Dial(t.Context(), f.config(test.uri, test.client))
			if test.want == "" {
				expectNode(t, c, err, "a")
				return
			}
			if err == nil || !strings.Contains(err.Error(), test.want) || strings.Contains(err.Error(), portHint) != (test.want == portHint) {
				t.Errorf("Dial = %v, want an error with only the cause %q", err, test.want)
			}
			if n := f.logins.Load(); n > 0 {
				t.Errorf("the node received %d logins", n)
			}
		})
	}
}

func TestDialStreamFindsASuitableNode(t *testing.T) {
	placed := frame.StreamMetadata{Code: frame.OK, Leader: 1, Replicas: []uint16{2}} // a has no replica
	leaderless := frame.StreamMetadata{Code: frame.OK, Leader: frame.NoLeader, Replicas: []uint16{2}}
	for name, test := range map[string]struct {
		stream      frame.StreamMetadata
		role        Role
		unreachable string
		dialed      []string // the first is in the URI
		want        string
	}{
		"publisher on the leader":         {placed, ForPublishing, "", []string{"b"}, "b"},
		"publisher on a replica":          {placed, ForPublishing, "", []string{"c", "b"}, "b"},
		"reader on a replica":             {placed, ForReading, "", []string{"c"}, "c"},
		"reader on another node":          {placed, ForReading, "", []string{"a", "b"}, "b"},
		"reader with an unreachable node": {placed, ForReading, "b", []string{"a", "b", "c"}, "c"},
		"reader without a leader":         {leaderless, ForReading, "", []string{"a", "c"}, "c"},
		"publisher behind a balancer":     {placed, ForPublishing, "b", []string{balancer, "b", balancer}, "b"},
	} {
		for scheme, port := range map[string]string{plainScheme: "5552", tlsScheme: "5551"} {
			t.Run(name+" on port "+port, func(t *testing.T) {
				ca, f := tlstest.NewCA(t), newFakeCluster(t, port, test.stream)
				f.unreachable = test.unreachable
				for _, node := range nodeNames {
					var secure *tls.Config
					if scheme == tlsScheme {
						secure = serverTLS(t, ca, node, balancer)
					}
					f.start(node, secure)
				}
				c, err := DialStream(t.Context(), f.config(scheme+"u:p@"+test.dialed[0], &tls.Config{RootCAs: ca.Roots()}), "s", test.role)
				expectNode(t, c, err, test.want)
				if !slices.Equal(f.dialed, test.dialed) {
					t.Errorf("the client dialed %v, want %v", f.dialed, test.dialed)
				}
			})
		}
	}
}

func TestDialStreamReportsAStreamThatItCannotUse(t *testing.T) {
	for want, stream := range map[frame.Code]frame.StreamMetadata{
		frame.NoStream:    {Code: frame.NoStream, Leader: frame.NoLeader},
		frame.Unavailable: {Code: frame.OK, Leader: frame.NoLeader, Replicas: []uint16{0}},
	} {
		f := newFakeCluster(t, "5552", stream)
		f.start("a", nil)
		if _, err := DialStream(t.Context(), f.config("rabbitmq-stream://u:p@a", nil), "s", ForPublishing); !HasCode(err, want) {
			t.Errorf("DialStream = %v, want %v", err, want)
		}
	}
}

func TestDialStreamVerifiesTheAdvertisedHost(t *testing.T) {
	ca, f := tlstest.NewCA(t), newFakeCluster(t, "5551", frame.StreamMetadata{Code: frame.OK, Leader: 1})
	f.start("a", serverTLS(t, ca, "a"))
	f.start("b", serverTLS(t, ca, "a"))
	_, err := DialStream(t.Context(), f.config("rabbitmq-stream+tls://u:p@a", &tls.Config{RootCAs: ca.Roots()}), "s", ForPublishing)
	if _, ok := errors.AsType[x509.HostnameError](err); !ok || !strings.Contains(err.Error(), "b:5551") {
		t.Errorf("DialStream = %v, want a host name error for b:5551", err)
	}
}

func TestDialStreamKeepsTheFailuresOfAdvertisedAddresses(t *testing.T) {
	f := newFakeCluster(t, "5552", frame.StreamMetadata{Code: frame.OK, Leader: 2})
	f.start("a", nil) // the balancer's next node is down too
	_, err := DialStream(t.Context(), f.config("rabbitmq-stream://u:p@"+balancer, nil), "s", ForPublishing)
	if !errors.Is(err, errUnreachable) || !strings.Contains(err.Error(), "c:5552") {
		t.Errorf("DialStream = %v, want the failure of c:5552", err)
	}
}

// expectNode checks that a connection is open and leads to the given node, and closes it.
func expectNode(t *testing.T, c *Conn, err error, node string) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if exists, err := c.Exists(t.Context(), "s"); !exists || c.ClusterName() != node {
		t.Errorf("on node %s, Exists = %v, %v; want the stream on node %s", c.ClusterName(), exists, err, node)
	}
}
