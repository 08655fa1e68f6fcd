//go:build system

package docs

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/ports"
)

// TestStandbyPage takes the manual's walk through a switchover, a disaster and the fail-back, and then restarts both clusters.
func TestStandbyPage(t *testing.T) {
	_, err := cluster.Binary() // build before the time limit starts
	check(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	both := slices.Clone(usual)
	for _, port := range usual {
		both = append(both, port+100)
	}
	offset, err := ports.Offset(both...)
	check(t, err)
	folder := t.TempDir()
	bin := programs(t, folder)
	var commands strings.Builder
	for _, b := range Blocks(read(t, root+"/docs/operate/standby.md")) {
		if b.ShownBy == t.Name() {
			commands.WriteString(b.Text)
		}
	}
	stop := makeRun(ctx, t, folder, "run-standby", offset)
	output := run(ctx, t, folder, bin, moved(commands.String(), offset))
	if !regexp.MustCompile(`(?s)Recovery point used.*Would bring 1 message.*Brought 1 message.*\ncopied\nafter the failover\nnever copied\n`).MatchString(output) {
		t.Errorf("the page does not bring the unreplicated message back:\n%s", output)
	}
	stop()

	stop = makeRun(ctx, t, folder, "run-standby", offset)
	if status := run(ctx, t, folder, bin, "warrenctl -n west1 standby_status"); !strings.Contains(status, "Role: primary") {
		t.Errorf("after a restart, west has the status:\n%s", status)
	}
	stop()
}

// TestStandbyProductionSetUp pairs two clusters over TLS with the manual's commands. It then fails back, which has to use the stored
// addresses, password and CA certificate.
func TestStandbyProductionSetUp(t *testing.T) {
	_, err := cluster.Binary() // build before the time limit starts
	check(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	folder := t.TempDir()
	bin := programs(t, folder)
	files := tlsfiles.Files{Cert: filepath.Join(folder, "cert.pem"), Key: filepath.Join(folder, "key.pem"), CA: filepath.Join(folder, "ca.pem")}
	tlstest.NewCA(t).Write(t, files, "localhost", time.Now())
	check(t, os.WriteFile(filepath.Join(folder, "link.password"), []byte("secret\n"), 0o600))
	addrs, err := ports.Addresses(2)
	check(t, err)

	var hosts []string
	on := make(map[string]func(commands string) string)
	for i, name := range []string{"east", "west"} {
		port, config := addrs[i][strings.LastIndex(addrs[i], ":")+1:], filepath.Join(folder, name+".conf")
		const settings = "management.ssl.ip = 127.0.0.1\nmanagement.ssl.port = %s\nmanagement.ssl.certfile = %s\nmanagement.ssl.keyfile = %s\n"
		check(t, os.WriteFile(config, fmt.Appendf(nil, settings, port, files.Cert, files.Key), 0o600))
		node := cluster.RunForTest(ctx, t, cluster.Options{Size: 1, Args: []string{"--config", config}}).Nodes[0]
		hosts = append(hosts, name+".example.org:15671", "localhost:"+port)
		on[name] = func(commands string) string {
			const local = `warrenctl() { command warrenctl --data "$DATA" "$@"; }` + "\n"
			output := run(ctx, t, folder, bin, local+strings.NewReplacer(hosts...).Replace(commands), "DATA="+node.Dir)
			if t.Failed() {
				t.FailNow()
			}
			return output
		}
	}
	steps := slices.DeleteFunc(Blocks(read(t, root+"/docs/operate/standby.md")), func(b Block) bool { return b.ShownBy != t.Name() })
	if len(steps) != 2 {
		t.Fatalf("the page has %d blocks for this test, want one for each cluster", len(steps))
	}
	const await = "until warrenctl standby_status | grep '%s'; do sleep 0.2; done\n"
	on["east"](steps[0].Text + "warrenctl declare_queue orders; warrenctl publish orders copied")
	on["west"](steps[1].Text + "warrenctl promote --force")
	on["east"](fmt.Sprintf(await+"warrenctl failback\n"+await, "Role: fenced", "State: following"))
	output := on["east"]("warrenctl switchover; warrenctl standby_status; warrenctl list_messages orders payload")
	if !strings.Contains(output, `Peer: cluster "west" at https://`) || strings.Count(output, "\ncopied\n") != 1 {
		t.Errorf("after the fail-back and a switchover, east reports:\n%s", output)
	}
}
