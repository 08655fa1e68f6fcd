//go:build system

package cluster

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/test/internal/httpcall"
)

// Every message passes all three kinds of certificate: a shovel moves it through a TLS listener to a replicated queue. The CA is replaced
// too, so a side that kept any old file could not connect afterward.
func TestEveryKindOfCertificateIsRenewedUnderLoad(t *testing.T) {
	t.Parallel()
	w := NewForTest(t, Options{Secret: "a secret of enough bytes"})
	ctx, dir := guarded(t), t.TempDir()
	r := &renewal{t: t, Warren: w, dir: dir}
	old, renewed := tlstest.NewCA(t), tlstest.NewCA(t)
	r.trust(old)
	r.issue(old, "old", 30*time.Minute)
	for _, n := range w.Nodes {
		own := filepath.Join(dir, n.Name)
		r.write(n.Name+".conf", []byte(strings.NewReplacer("OWN", own, "DIR", dir).Replace(renewalSettings)))
		n.Use("--config", own+".conf")
	}
	must(t, w.Serve(ctx))
	first := w.Nodes[0]
	load := w.startRunbookLoad(ctx, t, w.Nodes...)
	for i, n := range w.Nodes {
		uri := "amqps://localhost:" + r.tlsPort(ctx, n)
		if i == 0 {
			uri += "?cacertfile=" + dir + "/ca.pem&certfile=" + dir + "/uri.pem"
		}
		must(t, first.call(ctx, http.MethodPut, "/api/parameters/shovel/%2F/"+n.Name, fmt.Sprintf(
			`{"value": {"src-uri": "amqp://", "src-queue": %q, "dest-uri": %q, "dest-queue": "moved", "reconnect-delay": 1}}`, load.queues[i], uri), nil))
	}
	connections := r.awaitShovels(ctx, "old")
	r.awaitFindings(ctx, len(w.Nodes), "used by amqp/ssl", "used by amqp_client", "used by link_uri", "used by clustering")

	r.trust(old, renewed)
	load.awaitProgress(ctx, t)
	r.issue(renewed, "new", 24*time.Hour)
	load.awaitProgress(ctx, t)
	r.trust(renewed)
	r.awaitFindings(ctx, 0)
	for _, name := range connections {
		must(t, first.call(ctx, http.MethodDelete, "/api/connections/"+url.PathEscape(name), "", nil))
	}
	r.awaitShovels(ctx, "new")
	for _, n := range w.Nodes {
		r.checkClusterPort(n, renewed)
		scraped, err := httpcall.Get(ctx, "http://"+n.Metrics+"/metrics")
		must(t, err)
		if !strings.Contains(scraped, `-cluster.pem",type="certificate",use="clustering"}`) {
			t.Errorf("%s has no metric for its cluster certificate", n.Name)
		}
	}

	load.awaitProgress(ctx, t)
	load.stop()
	load.running.Wait()
	total := len(load.confirmed)
	deliveries, err := openChannel(t, first).ConsumeWithContext(ctx, "moved", "", true, false, false, false, nil)
	must(t, err)
	for len(load.confirmed) > 0 {
		d, open := <-deliveries
		if !open {
			t.Fatalf("%d of %d confirmed messages are lost", len(load.confirmed), total)
		}
		delete(load.confirmed, string(d.Body))
	}
	t.Logf("all %d confirmed messages arrived", total)
}

// renewalSettings has a warning period between the validity of the old certificates and that of the CAs.
const renewalSettings = `
certificate_expiry_warning = 31m
listeners.ssl.1 = 127.0.0.1:0
ssl_options.certfile = OWN-listener.pem
ssl_options.keyfile = OWN-listener.pem
ssl_options.cacertfile = DIR/ca.pem
ssl_options.verify = verify_peer
amqp_client.ssl_options.certfile = OWN-client.pem
amqp_client.ssl_options.keyfile = OWN-client.pem
amqp_client.ssl_options.cacertfile = DIR/ca.pem
cluster_cert = OWN-cluster.pem
cluster_key = OWN-cluster.pem
cluster_ca = DIR/ca.pem
`

// renewal manages the certificate files of a cluster.
type renewal struct {
	*Warren
	t   *testing.T
	dir string
}

func (r *renewal) write(name string, text []byte) {
	must(r.t, os.WriteFile(filepath.Join(r.dir, name), text, 0o600))
}

func (r *renewal) trust(cas ...*tlstest.CA) {
	var text []byte
	for _, ca := range cas {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Cert.Raw})...)
	}
	r.write("ca.pem", text)
}

func (r *renewal) issue(ca *tlstest.CA, subject string, validity time.Duration) {
	hosts := map[string]string{"uri": "client"}
	for _, n := range r.Nodes {
		hosts[n.Name+"-listener"], hosts[n.Name+"-client"], hosts[n.Name+"-cluster"] = "localhost", "client", n.Name
	}
	for file, host := range hosts {
		pair := ca.Sign(r.t, subject, func(c *x509.Certificate) { c.DNSNames, c.NotAfter = []string{host}, time.Now().Add(validity) })
		key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
		must(r.t, err)
		r.write(file+".pem", slices.Concat(
			pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: pair.Leaf.Raw}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
	}
}

func (r *renewal) tlsPort(ctx context.Context, n *Node) string {
	const started = "started TLS (SSL) listener on "
	line, err := n.Log.Await(ctx, 0, started)
	must(r.t, err)
	_, address, _ := strings.Cut(line, started)
	address, _, _ = strings.Cut(address, `"`)
	_, port, err := net.SplitHostPort(address)
	must(r.t, err)
	return port
}

// awaitShovels waits until every shovel is connected with the given certificate, and returns the connections' names.
func (r *renewal) awaitShovels(ctx context.Context, subject string) (names []string) {
	for poll := time.Tick(pollEvery); len(names) != len(r.Nodes); <-poll {
		var connections []struct {
			Name    string
			Subject string `json:"peer_cert_subject"`
		}
		must(r.t, r.Nodes[0].call(ctx, http.MethodGet, "/api/connections", "", &connections))
		names = nil
		for _, c := range connections {
			if c.Subject == "CN="+subject {
				names = append(names, c.Name)
			}
		}
	}
	return names
}

// awaitFindings waits until the doctor has heard from all nodes, and has this many findings about certificates, with the given evidence.
func (r *renewal) awaitFindings(ctx context.Context, count int, evidence ...string) {
	var report struct {
		Findings json.RawMessage
		Unknown  []string
	}
	for poll := time.Tick(10 * pollEvery); ; <-poll {
		if err := r.Nodes[0].call(ctx, http.MethodGet, "/api/warren/stuck", "", &report); err != nil {
			r.t.Fatalf("%v; want %d findings with %q, got %s", err, count, evidence, report)
		}
		text := string(report.Findings)
		if len(report.Unknown) == 0 && strings.Count(text, `"kind":"certificate_`) == count &&
			!slices.ContainsFunc(evidence, func(part string) bool { return !strings.Contains(text, part) }) {
			return
		}
	}
}

// checkClusterPort connects as a peer that knows only ca. The server's first bytes show that it has accepted the client's certificate.
func (r *renewal) checkClusterPort(n *Node, ca *tlstest.CA) {
	conn, err := tls.Dial("tcp", n.argv[slices.Index(n.argv, "--peer")+1], &tls.Config{
		RootCAs: ca.Roots(), ServerName: n.Name, Certificates: []tls.Certificate{ca.Sign(r.t, "peer")}, NextProtos: []string{"h2"},
	})
	must(r.t, err)
	defer conn.Close()
	_, err = conn.Read(make([]byte, 1))
	must(r.t, err)
}
