package node_test

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

// listeners returns a node's addresses by protocol, from /api/overview.
func listeners(t testing.TB, n live.Node) map[string]string {
	t.Helper()
	r, err := http.Get("http://guest:guest@" + n.HTTP + "/api/overview")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	var overview struct {
		Listeners []struct {
			Protocol string
			Address  string `json:"ip_address"`
			Port     int
		}
	}
	if err := json.NewDecoder(r.Body).Decode(&overview); err != nil {
		t.Fatal(err)
	}
	at := make(map[string]string)
	for _, l := range overview.Listeners {
		at[l.Protocol] = net.JoinHostPort(l.Address, strconv.Itoa(l.Port))
	}
	return at
}

func TestOverviewReportsSocketOptions(t *testing.T) {
	t.Parallel()
	n := live.Start(t, node.Config{Sockets: node.Sockets{Backlog: 77, SendBuffer: 65536}}, "n1")[0]
	r, err := http.Get("http://guest:guest@" + n.HTTP + "/api/overview")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	var overview struct {
		Listeners []struct {
			Protocol string
			Options  json.RawMessage `json:"socket_opts"`
		}
		Contexts []struct {
			Options string `json:"cowboy_opts"`
		}
	}
	if err := json.NewDecoder(r.Body).Decode(&overview); err != nil {
		t.Fatal(err)
	}
	got := make(map[string]string)
	for _, l := range overview.Listeners {
		got[l.Protocol] = string(l.Options)
	}
	_, port, _ := net.SplitHostPort(n.HTTP)
	for protocol, want := range map[string]string{
		"amqp":       `{"backlog":77,"keepalive":true,"nodelay":true,"sndbuf":65536}`,
		"clustering": `[]`,
		"http":       `{"cowboy_opts":{"sendfile":false},"port":` + port + `}`,
	} {
		if got[protocol] != want {
			t.Errorf("socket_opts of %s: %s, want %s", protocol, got[protocol], want)
		}
	}
	if len(overview.Contexts) == 0 || overview.Contexts[0].Options != "[{sendfile,false}]" {
		t.Errorf("contexts: %+v", overview.Contexts)
	}
}

func TestHTTPSVerifiesClientsAndReloadsItsCertificate(t *testing.T) {
	t.Parallel()
	ca, dir := tlstest.NewCA(t), t.TempDir()
	files := tlsfiles.Files{
		Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem"), CA: filepath.Join(dir, "ca.pem"), ClientCerts: tlsfiles.RequireClientCerts,
	}
	ca.Write(t, files, "first", time.Now().Add(-time.Minute))
	n := live.Start(t, node.Config{
		Management: node.Management{TLSListen: "127.0.0.1:0", TLS: files},
		MetricsTLS: "127.0.0.1:0", MetricsFiles: files,
	}, "n1")[0]
	at := listeners(t, n)

	// ask sends a request and returns the name in the server's certificate.
	ask := func(url string, certs ...tls.Certificate) (string, error) {
		client := http.Client{Transport: &http.Transport{
			DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: ca.Roots(), ServerName: "localhost", Certificates: certs},
		}}
		r, err := client.Get(url)
		if err != nil {
			return "", err
		}
		defer r.Body.Close()
		if r.StatusCode != http.StatusOK {
			return "", fmt.Errorf("status %s", r.Status)
		}
		return r.TLS.PeerCertificates[0].Subject.CommonName, nil
	}
	urls := []string{"https://guest:guest@" + at["https"] + "/api/whoami", "https://" + at["https/prometheus"] + "/metrics"}
	known, untrusted := ca.Sign(t, "client"), tlstest.NewCA(t).Sign(t, "client")
	for _, want := range []string{"first", "second"} {
		for _, url := range urls {
			if shown, err := ask(url, known); err != nil || shown != want {
				t.Errorf("%s: the certificate of %q, %v; want that of %q", url, shown, err, want)
			}
			if _, err := ask(url); err == nil {
				t.Errorf("%s: a client without a certificate was accepted", url)
			}
			if _, err := ask(url, untrusted); err == nil {
				t.Errorf("%s: a client with a certificate of another authority was accepted", url)
			}
		}
		ca.Write(t, files, "second", time.Now())
	}
}

func TestMetricsCanRequireAuthentication(t *testing.T) {
	t.Parallel()
	n := live.Start(t, node.Config{Metrics: "127.0.0.1:0", MetricsForUsers: true}, "n1")[0]
	at := listeners(t, n)["http/prometheus"]
	for url, want := range map[string]int{
		"http://" + at + "/metrics": http.StatusUnauthorized, "http://guest:guest@" + at + "/metrics": http.StatusOK, "http://" + at + "/healthz/live": http.StatusOK,
	} {
		r, err := http.Get(url)
		if err != nil {
			t.Fatal(err)
		}
		r.Body.Close()
		if r.StatusCode != want {
			t.Errorf("%s: %s, want %d", url, r.Status, want)
		}
	}
}
