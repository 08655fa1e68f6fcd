//go:build long

package clients

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/httpcall"
	"github.com/warrenmq/warren/test/ports"
)

// protocolCluster is a three-node cluster that serves all protocols.
type protocolCluster struct {
	*cluster.Set
	*toolbox
	tlsAddress string         // TLS address of the first node
	device     tlsfiles.Files // the certificate of the user "device"
}

// startProtocols starts a cluster. Its first node also serves the given protocol over TLS, with client certificate authentication.
func startProtocols(ctx context.Context, t *testing.T, protocol string) protocolCluster {
	b, err := newToolbox(t.TempDir())
	check(t, err)

	ca := tlstest.NewCA(t)
	certificate := func(name string) tlsfiles.Files {
		base := filepath.Join(b.scratch, name)
		files := tlsfiles.Files{Cert: base + ".pem", Key: base + ".key", CA: base + "-ca.pem"}
		ca.Write(t, files, name, time.Now())
		return files
	}
	server, device := certificate("server"), certificate("device")
	secure, err := ports.Address()
	check(t, err)
	config := filepath.Join(b.scratch, "rabbitmq.conf")
	check(t, os.WriteFile(config, []byte(strings.Join([]string{
		protocol + ".listeners.ssl.default = " + secure, protocol + ".ssl_cert_login = true", "ssl_cert_login_from = common_name",
		"ssl_options.certfile = " + server.Cert, "ssl_options.keyfile = " + server.Key, "ssl_options.cacertfile = " + server.CA,
		"ssl_options.verify = verify_peer", "ssl_options.fail_if_no_peer_cert = false", "",
	}, "\n")), 0o644))
	w := cluster.NewForTest(t, cluster.Options{Protocols: true})
	w.Nodes[0].Use("--config", config)
	check(t, w.Serve(ctx))

	put := func(path, body string) {
		status, response, err := httpcall.Do(ctx, http.DefaultClient, http.MethodPut, "http://guest:guest@"+w.Nodes[0].HTTP+"/api/"+path, body)
		check(t, err)
		if status != http.StatusCreated {
			t.Fatalf("PUT %s: %d %s", path, status, response)
		}
	}
	put("users/device", `{"password":"a:b\\c","tags":""}`)
	put("permissions/%2F/device", `{"configure":".*","write":".*","read":".*"}`)
	return protocolCluster{Set: &w.Set, toolbox: b, tlsAddress: secure, device: device}
}
