package config

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/cmd/node"
)

func TestDefinitionsLoadFromFilesDirectoriesAndURLs(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/d.json" {
			http.NotFound(w, r)
			return
		}
		w.Write([]byte("{}"))
	}))
	defer server.Close()
	m := machine{files: map[string]string{"/d/2.json": "2", "/d/10.json": "10", "/d/x": "x",
		"/e/users": "\ufeff {}", "/e/README": "text", "/e/.hidden": "{}", "/e/a.json.bak": "{}"}}
	for _, c := range []struct {
		line string
		want []node.Definitions
	}{
		{"load_definitions = /d/x", []node.Definitions{{Name: "/d/x", Text: []byte("x")}}},
		{"definitions.local.path = /d", []node.Definitions{{Name: "/d/10.json", Text: []byte("10")}, {Name: "/d/2.json", Text: []byte("2")}}},
		{"definitions.https.url = " + server.URL + "/d.json", []node.Definitions{{Name: server.URL + "/d.json", Text: []byte("{}")}}},
		{"load_definitions = /e", []node.Definitions{{Name: "/e/users", Text: []byte("\ufeff {}")}}},
		{"load_definitions = /nowhere", nil},
		{"definitions.https.url = " + server.URL, nil},
	} {
		m.files["/etc/rabbitmq/rabbitmq.conf"] = c.line
		s, err := m.load()
		if err != nil {
			t.Fatal(err)
		}
		got, err := s.Node.Definitions(t.Context())
		if (err != nil) != (c.want == nil) || (err == nil && !reflect.DeepEqual(got, c.want)) {
			t.Errorf("%s: %q, %v", c.line, got, err)
		}
	}
}

// Definitions can grant access to the broker, so the download verifies the server's certificate by default.
func TestDefinitionsServerCertificateIsVerified(t *testing.T) {
	ca, dir := tlstest.NewCA(t), t.TempDir()
	files := tlsfiles.Files{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem"), CA: filepath.Join(dir, "ca.pem"), ClientCerts: tlsfiles.RequireClientCerts}
	ca.Write(t, files, "definitions", time.Now())
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte("{}")) }))
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, 0)
	var err error
	if server.TLS, err = files.Config(); err != nil {
		t.Fatal(err)
	}
	server.StartTLS()
	defer server.Close()
	pair := []string{"definitions.https.url = " + strings.Replace(server.URL, "127.0.0.1", "localhost", 1), "definitions.tls.certfile = " + files.Cert, "definitions.tls.keyfile = " + files.Key}
	for _, c := range []struct {
		lines  []string
		answer string
	}{
		{pair, ""},
		{slices.Concat(pair, []string{"definitions.tls.verify = verify_none"}), "{}"},
		{slices.Concat(pair, []string{"definitions.tls.cacertfile = " + files.CA}), "{}"},
		{[]string{pair[0], "definitions.tls.verify = verify_none"}, ""}, // the server requires a client certificate
	} {
		s, err := with(c.lines...).load()
		if err != nil {
			t.Fatal(err)
		}
		got, err := s.Node.Definitions(t.Context())
		if (err != nil) != (c.answer == "") || string(got[0].Text) != c.answer {
			t.Errorf("%q: %q, %v", c.lines[1:], got, err)
		}
	}
}
