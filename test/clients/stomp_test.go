package clients

import (
	"context"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/docs"
	"github.com/warrenmq/warren/test/ports"
	"github.com/warrenmq/warren/test/script"
)

// TestStompPy runs stomp.py against three nodes: the cases of stomp_py.py, and the example in docs/stomp.md.
func TestStompPy(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), startLimit+featuresLimit)
	defer cancel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	b, err := newToolbox(t.TempDir())
	check(err)
	check(b.check(program{name: "stomp.py", has: python + " -c 'import stomp'"}))

	ca := tlstest.NewCA(t)
	certificate := func(name string) tlsfiles.Files {
		base := filepath.Join(b.scratch, name)
		files := tlsfiles.Files{Cert: base + ".pem", Key: base + ".key", CA: base + "-ca.pem"}
		ca.Write(t, files, name, time.Now())
		return files
	}
	server, device := certificate("server"), certificate("device")
	secure, err := ports.Address()
	check(err)
	config := filepath.Join(b.scratch, "rabbitmq.conf")
	check(os.WriteFile(config, []byte(strings.Join([]string{
		"stomp.listeners.ssl.default = " + secure, "stomp.ssl_cert_login = true", "ssl_cert_login_from = common_name",
		"ssl_options.certfile = " + server.Cert, "ssl_options.keyfile = " + server.Key, "ssl_options.cacertfile = " + server.CA,
		"ssl_options.verify = verify_peer", "ssl_options.fail_if_no_peer_cert = false", "",
	}, "\n")), 0o644))
	w, err := cluster.New(cluster.Options{Protocols: true})
	check(err)
	defer func() {
		if t.Failed() {
			t.Logf("the log of %s ends with:\n%s", w.Nodes[0].Name, w.Nodes[0].Log.Tail(20))
		}
		check(w.Close())
	}()
	w.Nodes[0].Use("--config", config)
	check(w.Serve(ctx))

	put := func(path, body string) {
		req, err := http.NewRequestWithContext(ctx, http.MethodPut, "http://guest:guest@"+w.Nodes[0].HTTP+"/api/"+path, strings.NewReader(body))
		check(err)
		resp, err := http.DefaultClient.Do(req)
		check(err)
		if resp.Body.Close(); resp.StatusCode != http.StatusCreated {
			t.Fatalf("PUT %s: %s", path, resp.Status)
		}
	}
	put("users/device", `{"password":"a:b\\c","tags":""}`)
	put("permissions/%2F/device", `{"configure":".*","write":".*","read":".*"}`)

	var nodes []string
	for _, n := range w.Nodes {
		nodes = append(nodes, n.STOMP)
	}
	cases, err := script.Run(ctx, script.Command{Env: b.environment(), Argv: []string{
		python, "-B", filepath.Join(b.sources, "stomp_py.py"), strings.Join(nodes, ","), strings.Join(w.Addrs(), ","),
		secure, server.CA, device.Cert, device.Key,
	}})
	tell(t, cases, err)

	page, err := os.ReadFile("../../docs/stomp.md")
	check(err)
	_, port, err := net.SplitHostPort(nodes[1])
	check(err)
	example := strings.ReplaceAll(docs.Blocks(string(page))[0].Text, "61613", port)
	if out, err := exec.CommandContext(ctx, python, "-c", example).CombinedOutput(); err != nil || !strings.Contains(string(out), "an order\n") {
		t.Errorf("the example in docs/stomp.md: %v\n%s", err, out)
	}
}
