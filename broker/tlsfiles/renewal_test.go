package tlsfiles_test

import (
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
)

func TestChainsAreCompletedFromTheCAFile(t *testing.T) {
	root := issued{}.issue("root", asCA)
	upper, ofClients := root.issue("upper", asCA), root.issue("clients", asCA)
	lower := upper.issue("lower", asCA)
	namesake := upper.issue("lower", asCA, func(c *x509.Certificate) { c.NotAfter = c.NotAfter.Add(time.Hour) })
	server := lower.issue("server").install(t, t.TempDir(), root, namesake, upper, lower)
	client := clientOf(ofClients.issue("client").install(t, t.TempDir(), ofClients, root))
	for _, server.ClientCerts = range []tlsfiles.ClientCerts{tlsfiles.NoClientCerts, tlsfiles.RequireClientCerts} {
		expect(t, must(server.Config()), client.ForHost("localhost"), "")
	}
}

func TestListenerThatVerifiesNoClientsReportsAnUnusableCAFile(t *testing.T) {
	root := issued{}.issue("root", asCA)
	sub := root.issue("sub", asCA)
	files, client := sub.issue("server").install(t, t.TempDir()), clientOf(root.install(t, t.TempDir(), root)).ForHost("localhost")
	server, holder, err := files.Open()
	if err != nil || holder.Status()[0].Error == "" {
		t.Fatalf("want a listener that reports its CA file, got error %v", err)
	}
	for _, text := range [][]byte{pemOf(sub), nil} { // the chain outlasts the file
		put(t, files.CA, text)
		expect(t, server, client, "")
	}
}

func TestOnlyTheUsedCAsOfABundleCount(t *testing.T) {
	var bundle []issued
	for i := range 30 {
		bundle = append(bundle, issued{}.issue(fmt.Sprint(i), asCA))
	}
	client := clientOf(bundle[3].issue("client").install(t, t.TempDir(), bundle...))
	expect(t, must(bundle[7].issue("server").install(t, t.TempDir(), bundle[7]).Config()), client.ForHost("localhost"), "")
	var got []string
	for _, item := range client.Status()[0].Items {
		if !item.Idle {
			got = append(got, item.Subject)
		}
	}
	if want := []string{"CN=client", "CN=3", "CN=7"}; !slices.Equal(got, want) {
		t.Errorf("in use: got %v, want %v", got, want)
	}
}

func TestHTTPClientFollowsRenewedFiles(t *testing.T) {
	serverDir, clientDir := t.TempDir(), t.TempDir()
	renew := func(name string, ip net.IP) (server, client tlsfiles.Files) {
		root := issued{}.issue("root", asCA)
		own := root.issue("server", func(c *x509.Certificate) { c.IPAddresses = []net.IP{ip} })
		return own.install(t, serverDir, root), root.issue(name).install(t, clientDir, root)
	}
	serverFiles, clientFiles := renew("first", net.IPv4(127, 0, 0, 1))
	serverFiles.ClientCerts = tlsfiles.RequireClientCerts
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, r.TLS.PeerCertificates[0].Subject.CommonName)
	}))
	server.TLS = must(serverFiles.Config())
	server.StartTLS()
	defer server.Close()
	client := http.Client{Transport: clientOf(clientFiles).Transport(new(http.Transport))}
	for _, name := range []string{"old", "new"} {
		renew(name, net.IPv4(127, 0, 0, 1))
		response := must(client.Get(server.URL))
		if got := string(must(io.ReadAll(response.Body))); got != name {
			t.Errorf("the server sees %q, want %q", got, name)
		}
		response.Body.Close()
	}
	renew("last", net.IPv4(127, 0, 0, 2))
	if response, err := client.Get(server.URL); err == nil {
		response.Body.Close()
		t.Error("a certificate for another address is accepted")
	}
}

func TestHostMayBeTheCommonNameAsInErlang(t *testing.T) {
	root := issued{}.issue("root", asCA)
	limited := root.issue("limited", asCA, func(c *x509.Certificate) {
		c.PermittedDNSDomains, c.ExcludedDNSDomains = []string{"a.test"}, []string{"no.a.test"}
	})
	noSAN := func(c *x509.Certificate) { c.DNSNames = nil }
	client := clientOf(root.install(t, t.TempDir(), root))
	for name, tc := range map[string]struct {
		cert       issued
		host, want string
	}{
		"exact":                  {root.issue("MQ.a.test", noSAN), "mq.A.test", ""},
		"another host":           {root.issue("mq.a.test", noSAN), "db.a.test", "common name"},
		"wildcard":               {root.issue("m*.a.test", noSAN), "mq.a.test", ""},
		"wildcard of two labels": {root.issue("*.test", noSAN), "mq.a.test", "common name"},
		"address":                {root.issue("127.0.0.1", noSAN), "127.0.0.1", "SANs"},
		"with a DNS name":        {root.issue("mq"), "mq", "not mq"},
		"with an email address":  {root.issue("mq", noSAN, func(c *x509.Certificate) { c.EmailAddresses = []string{"a@a.test"} }), "mq", "not valid"},
		"untrusted":              {issued{}.issue("other", asCA).issue("mq", noSAN), "mq", "unknown authority"},
		"permitted":              {limited.issue("mq.a.test", noSAN), "mq.a.test", ""},
		"not permitted":          {limited.issue("mqa.test", noSAN), "mqa.test", "name constraints"},
		"excluded":               {limited.issue("no.a.test", noSAN), "no.a.test", "name constraints"},
		"no host":                {root.issue("mq"), "", "ServerName"},
	} {
		t.Run(name, func(t *testing.T) {
			expect(t, must(tc.cert.install(t, t.TempDir(), limited).Config()), client.ForHost(tc.host), tc.want)
		})
	}
}
