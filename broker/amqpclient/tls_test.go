package amqpclient

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/cluster/peer/memconn"
)

// Virtual time keeps a slow machine from reaching the connection timeout.
func TestTLS(t *testing.T) { synctest.Test(t, testTLS) }

func testTLS(t *testing.T) {
	dir, ca := t.TempDir(), tlstest.NewCA(t)
	files := tlsfiles.Files{CA: filepath.Join(dir, "ca"), Cert: filepath.Join(dir, "cert"), Key: filepath.Join(dir, "key")}
	ca.Write(t, files, "ann", time.Now())
	sub := ca.Sub(t, "intermediate")
	certificate := sub.Sign(t, "server")
	certificate.Certificate = append(certificate.Certificate, sub.Cert.Raw)
	serverConfig := &tls.Config{Certificates: []tls.Certificate{certificate}, ClientCAs: ca.Roots(), ClientAuth: tls.VerifyClientCertIfGiven}
	trusted := "?cacertfile=" + files.CA
	network := memconn.New()
	listener := must(network.Listen("server:5671"))
	defer listener.Close()

	for uri, want := range map[string]string{ // want is the expected SASL mechanism, or a part of the error text
		"localhost" + trusted:                "PLAIN",
		"localhost?cacertfile=" + files.Cert: "unknown authority",
		"other":                              "not other",
		"other?verify=verify_none":           "PLAIN",
		"other" + trusted + "&server_name_indication=localhost":                                             "PLAIN",
		"other" + trusted + "&server_name_indication=disable":                                               "PLAIN",
		"other?server_name_indication=disable&cacertfile=" + files.Cert:                                     "unknown authority",
		"other" + trusted + "&depth=1":                                                                      "not other",
		"localhost" + trusted + "&depth=1":                                                                  "PLAIN",
		"localhost" + trusted + "&depth=0":                                                                  "raise depth",
		"localhost" + trusted + "&auth_mechanism=external&certfile=" + files.Cert + "&keyfile=" + files.Key: "EXTERNAL ann",
	} {
		client := must(network.Dialer("client")(t.Context(), "server:5671"))
		server := tls.Server(must(listener.Accept()), serverConfig)
		logins := make(chan string, 1)
		go func() {
			defer close(logins)
			if login := newScript(t, server).greet(); login != nil {
				for _, c := range server.ConnectionState().PeerCertificates {
					login.Mechanism += " " + c.Subject.CommonName
				}
				logins <- login.Mechanism
			}
		}()
		conn, err := Dial(t.Context(), mustParse(t, "amqps://"+uri), Config{Dialer: dialerOf(client)})
		got := <-logins
		if err != nil {
			got = err.Error()
		} else {
			conn.Abort()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", uri, got, want)
		}
	}
}

func TestDefaultDepthAppliesUnlessTheURISetsOne(t *testing.T) {
	ca := tlstest.NewCA(t)
	sub := ca.Sub(t, "intermediate")
	state := tls.ConnectionState{PeerCertificates: []*x509.Certificate{sub.Sign(t, "server").Leaf, sub.Cert}}
	base := must(tlsfiles.Client{Depth: new(0)}.Config())
	base.RootCAs = ca.Roots()
	for query, accepted := range map[string]bool{"server_name_indication=disable": false, "depth=1": true} {
		uri := mustParse(t, "amqps://localhost?"+query)
		if err := must(uri.tls.config(base, nil, uri.host)).VerifyConnection(state); (err == nil) != accepted {
			t.Errorf("%s: want accepted = %t, got error %v", query, accepted, err)
		}
	}
}

func TestURIParametersApplyToTheChecksOfALink(t *testing.T) {
	ca, dir := tlstest.NewCA(t), t.TempDir()
	sub := ca.Sub(t, "intermediate")
	root, partial := filepath.Join(dir, "root"), filepath.Join(dir, "partial")
	ca.Write(t, tlsfiles.Files{CA: root, Cert: filepath.Join(dir, "cert"), Key: filepath.Join(dir, "key")}, "unused", time.Now())
	sub.Write(t, tlsfiles.Files{CA: partial, Cert: filepath.Join(dir, "cert"), Key: filepath.Join(dir, "key")}, "unused", time.Now())
	leaf := sub.Sign(t, "server", func(c *x509.Certificate) { c.DNSNames = []string{"*.example.test"} }).Leaf
	base, check, err := tlsfiles.Client{CA: partial, Depth: new(0)}.Load()
	if err != nil {
		t.Fatal(err)
	}
	const wildcards = "&customize_hostname_check=https"
	for query, want := range map[string]string{
		"depth=1" + wildcards:                                       "root CA",
		"depth=1&cacertfile=" + partial + wildcards:                 "root CA",
		"depth=1&cacertfile=" + root:                                "wildcard",
		"depth=1&cacertfile=" + root + wildcards:                    "",
		"depth=1&server_name_indication=disable&cacertfile=" + root: "",
		"server_name_indication=disable&cacertfile=" + root:         "raise depth",
	} {
		uri := mustParse(t, "amqps://a.example.test?"+query)
		cfg := must(uri.tls.config(base, check, uri.host))
		err := cfg.VerifyConnection(tls.ConnectionState{ServerName: cfg.ServerName, PeerCertificates: []*x509.Certificate{leaf, sub.Cert}})
		if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %v, want %q", query, err, want)
		}
	}
}

func TestURIVersionsDoNotUndoTheFallbackToListedSuites(t *testing.T) {
	base, check, err := tlsfiles.Client{Ciphers: "ECDHE-RSA-AES256-GCM-SHA384"}.Load()
	if err != nil {
		t.Fatal(err)
	}
	uri := mustParse(t, "amqps://localhost?versions=tlsv1.2,tlsv1.3")
	if got := must(uri.tls.config(base, check, uri.host)).MaxVersion; got != tls.VersionTLS12 {
		t.Errorf("the newest version is %s, for which no suite is listed", tls.VersionName(got))
	}
}

func TestCertificateLoadErrorsDoNotRevealWhetherAFileExists(t *testing.T) {
	dir := t.TempDir()
	text := filepath.Join(dir, "text")
	if err := os.WriteFile(text, []byte("secret"), 0o600); err != nil {
		t.Fatal(err)
	}
	unused, _ := net.Pipe()
	for _, key := range []string{"cacertfile", "certfile"} {
		texts := make(map[string]bool)
		for _, path := range []string{text, dir, filepath.Join(dir, "missing")} {
			_, err := Dial(t.Context(), mustParse(t, "amqps://host?"+key+"="+path), Config{Dialer: dialerOf(unused)})
			if err == nil || !strings.Contains(err.Error(), "cannot load "+key) {
				t.Fatalf("%s=%s: got %v", key, path, err)
			}
			texts[err.Error()] = true
		}
		if len(texts) != 1 {
			t.Errorf("the errors differ: %v", texts)
		}
	}
}
