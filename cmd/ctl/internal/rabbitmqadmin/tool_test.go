package rabbitmqadmin

import (
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
)

// The tests against a real node are in cmd/ctl/testdata/rabbitmqadmin.

// home gives the test a new home and working directory, with a configuration file.
func home(t *testing.T, config string) {
	t.Helper()
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("USERPROFILE", dir)
	if err := os.WriteFile(defaultConfigFile, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
}

func run(t *testing.T, out io.Writer, commandLine string) (code int, stderr string) {
	var b strings.Builder
	tool := Tool{Out: out, Err: &b, Escape: func(text string) string { return text }}
	code = tool.Run(t.Context(), strings.Fields(commandLine))
	return code, b.String()
}

func TestOptionsComeFromTheCommandLineAndTheFile(t *testing.T) {
	const file = "\ufeff# comment\r\n[DEFAULT]\r\nport: 1\r\n[default]\r\nHostname = a\r\npassword = 5%% #;\r\nssl_key_file =\r\n" +
		"[b]\nbase_uri = https://u:p%40@b:2\ndeclare_vhost = v\n"
	for _, c := range []struct{ config, args, want string }{
		{"", "", "guest:guest@localhost:15672 /"},
		{"", "list -Hh -P 1 queues --user=u --pass p -s", "u:p@h:1 / TLS"},
		{"", "-U http://u:p@h -P 1", "u:p@h:1 /"},
		{"", "--password=", "guest:@localhost:15672 /"},
		{file, "", "guest:5% #;@a:1 /"},
		{file, "-H h", "guest:5% #;@h:1 /"},
		{file, "-N b", "u:p@@b:2 v TLS"},
		{file, "-N b -P 3", "u:p@@b:3 v TLS"},
		{"[default]\rport = 1\r", "", "guest:guest@localhost:1 /"},
		{"[default]\nssl = false", "", "guest:guest@localhost:15672 /"},

		{file, "-N c", "Could not read section 'c'"},
		{"", "-c absent", "Could not read config file 'absent'"},
		{"port = 1", "", "line 1: expected a section"},
		{"[default]\nhostnme = a", "", "line 2: unknown key hostnme"},
		{"[default]\nhostname = \"a\"", "", "line 2: the value of hostname is quoted"},
		{"[default]\nvhost = / # the default", "", "line 2: the value of vhost contains a comment"},
		{"[default]\nssl = maybe", "", "line 2: invalid value"},
		{"", "--vhost=", "must not have an empty value"},
		{"", "-V a -V b", "more than once"},
		{"", "--ssl-c x", "unknown flag"},
		{"", "-f json", "Format json not recognised"},
		{"", "-U h:1", "malformed"},
	} {
		home(t, c.config)
		o, _, err := parseOptions(strings.Fields(c.args))
		if err != nil {
			if !strings.Contains(err.Error(), c.want) {
				t.Errorf("%q with %q: %v, want %s", c.args, c.config, err, c.want)
			}
			continue
		}
		got := o.username + ":" + o.password + "@" + o.host + ":" + o.port + " " + o.declareVHost + map[bool]string{true: " TLS"}[o.ssl]
		if got != c.want {
			t.Errorf("%q with %q: got %s, want %s", c.args, c.config, got, c.want)
		}
	}
}

func FuzzParseConfig(f *testing.F) {
	f.Add("[default]\nport = 1\n; c\n[]\n=\n")
	f.Fuzz(func(t *testing.T, text string) {
		sections, _ := parseConfig(text) // an error is a valid result
		for name, settings := range sections {
			for _, s := range settings {
				if name == "" || s.key == "" {
					t.Errorf("%q has the setting %+v in section %q", text, s, name)
				}
			}
		}
	})
}

func TestTLSVerifiesTheServer(t *testing.T) {
	home(t, "")
	ca := tlstest.NewCA(t)
	ca.Write(t, tlsfiles.Files{Cert: "cert", Key: "key", CA: "ca"}, "client", time.Now())
	tlstest.NewCA(t).Write(t, tlsfiles.Files{Cert: "cert2", Key: "key2", CA: "other"}, "client", time.Now())
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "[]") }))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{ca.Sign(t, "server")}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: ca.Roots()}
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	port := server.URL[strings.LastIndexByte(server.URL, ':')+1:]
	for args, want := range map[string]int{
		"--ssl-ca-cert-file ca":              0,
		"--ssl-ca-cert-file other":           1,
		"--ssl-ca-cert-file ca -H 127.0.0.1": 1,
		"--ssl-ca-cert-file ca -H 127.0.0.1 --ssl-disable-hostname-verification":    0,
		"--ssl-ca-cert-file other -H 127.0.0.1 --ssl-disable-hostname-verification": 1,
		"-k": 0,
	} {
		code, stderr := run(t, io.Discard, "list users --ssl --ssl-cert-file cert --ssl-key-file key -P "+port+" "+args)
		if code != want {
			t.Errorf("%s: exit code %d, want %d: %s", args, code, want, stderr)
		}
	}
}

// brokenOutput fails like a pipe without a reader, which accepts only empty writes. If closed is set, those fail too.
type brokenOutput struct{ closed bool }

func (b brokenOutput) Write(p []byte) (int, error) {
	if len(p) == 0 && !b.closed {
		return 0, nil
	}
	return 0, errors.New("broken output")
}

func TestGetKeepsMessagesThatItCannotPrint(t *testing.T) {
	home(t, "")
	const messages = `[{"payload":"precious","payload_encoding":"string"}]`
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		io.WriteString(w, messages)
	}))
	defer server.Close()
	get := "get queue=q ackmode=ack_requeue_false -U " + server.URL

	code, stderr := run(t, brokenOutput{closed: true}, get)
	if code != 1 || requests.Load() != 0 {
		t.Errorf("closed output: exit code %d after %d requests: %s", code, requests.Load(), stderr)
	}

	code, stderr = run(t, brokenOutput{}, get)
	_, file, _ := strings.Cut(strings.TrimSpace(stderr), "saved in ")
	saved, err := os.ReadFile(filepath.Clean(file))
	if code != 1 || err != nil || string(saved) != messages {
		t.Errorf("broken pipe: exit code %d, saved %q, %v: %s", code, saved, err, stderr)
	}
}
