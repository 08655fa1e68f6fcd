//go:build long

// Package ansible runs the modules of Ansible's collection community.rabbitmq against a node on this machine.
package ansible

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
)

var recap = regexp.MustCompile(`localhost +: ok=(\d+) +changed=(\d+) +unreachable=0 +failed=0`)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// linkTools returns a directory that has RabbitMQ's tools.
func linkTools(t *testing.T) string {
	binary, err := cluster.Binary()
	must(t, err)
	dir := t.TempDir()
	for _, name := range []string{"rabbitmqctl", "rabbitmq-diagnostics", "rabbitmq-plugins", "rabbitmq-upgrade"} {
		must(t, os.Symlink(binary, filepath.Join(dir, name)))
	}
	return dir
}

func TestSecondRunChangesNothing(t *testing.T) {
	tools := linkTools(t)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	w := cluster.RunForTest(ctx, t, cluster.Options{Size: 1, Protocols: true, Args: []string{"--enabled-plugins", "rabbitmq_management,rabbitmq_tracing"}})
	n := w.Nodes[0]
	host, port, err := net.SplitHostPort(n.HTTP)
	must(t, err)
	play := func(book string) (tasks, changed int, output []byte) {
		cmd := exec.CommandContext(ctx, "ansible-playbook", "--connection=local", "--inventory=localhost,", filepath.Join("testdata", book),
			"-e", "ansible_python_interpreter=/usr/bin/python3 api_host="+host+" api_port="+port)
		cmd.Env = []string{
			"PATH=" + tools + ":/usr/bin:/bin", "WARREN_DATA=" + n.Dir, "LC_ALL=C.UTF-8",
			"HOME=" + t.TempDir(), "ANSIBLE_REMOTE_TEMP=" + t.TempDir(), "ANSIBLE_PIPELINING=true",
		}
		output, err := cmd.CombinedOutput()
		m := recap.FindSubmatch(output)
		if err != nil || m == nil {
			t.Fatalf("%s: %v; test/deps ansible installs Ansible\n%s", book, err, output)
		}
		t.Logf("%s: %s", book, m[0])
		tasks, _ = strconv.Atoi(string(m[1])) // the pattern matches only digits
		changed, _ = strconv.Atoi(string(m[2]))
		return tasks, changed, output
	}
	again := func(book, when string) {
		if _, changed, output := play(book); changed != 0 {
			t.Fatalf("%s changed %d tasks %s\n%s", book, changed, when, output)
		}
	}
	for _, book := range []struct {
		name    string
		already int // the tasks that a new node already satisfies
	}{{"present.yml", 2}, {"absent.yml", 0}} {
		if tasks, changed, output := play(book.name); changed != tasks-book.already {
			t.Fatalf("%s changed %d of %d tasks in its first run, want all but %d\n%s", book.name, changed, tasks, book.already, output)
		}
		again(book.name, "in its second run")
		must(t, w.Stop(ctx))
		must(t, w.Start(ctx))
		again(book.name, "after a restart")
	}
}
