package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/control"
)

func TestGoMemoryLimitIsSetBelowTheWatermarkButHasAMinimum(t *testing.T) {
	for watermark, want := range map[uint64]int64{
		1000 << 20: 900 << 20,
		150 << 20:  102 << 20, // 10% headroom would not cover the executable's pages
		100 << 20:  garbageFloor,
		1 << 20:    garbageFloor,
		0:          garbageFloor,
	} {
		if got := garbageLimit(watermark); got != want {
			t.Errorf("garbageLimit(%d) = %d, want %d", watermark, got, want)
		}
	}
}

func TestUnneededSpareMemoryIsReleased(t *testing.T) {
	for _, tt := range []struct {
		name        string
		live, spare uint64 // MB
		allocated   uint64 // MB allocated since the last check
		want        bool
	}{
		{"after a busy time", 60, 50, 1, true},
		{"in the middle of it", 60, 50, 500, false},
		{"too little", 60, 15, 0, false},
		{"too little of a large heap", 1000, 100, 0, false},
		{"much of a large heap", 1000, 130, 0, true},
	} {
		if got := (heap{live: tt.live << 20, spare: tt.spare << 20}).worth(tt.allocated << 20); got != tt.want {
			t.Errorf("%s: %v, want %v", tt.name, got, tt.want)
		}
	}
}

// console signals when a given text is written to it.
type console struct {
	text string
	seen chan struct{}

	mu  sync.Mutex
	all strings.Builder
}

func (c *console) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := strings.Contains(c.all.String(), c.text)
	c.all.Write(b)
	if !before && strings.Contains(c.all.String(), c.text) {
		close(c.seen)
	}
	return len(b), nil
}

func (c *console) String() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.all.String()
}

// usersConf is a typical rabbitmq.conf from a Docker deployment.
const usersConf = `
## Networking
listeners.tcp.default = 127.0.0.1:0
heartbeat = 30

# first user
default_vhost = orders
default_user = app
default_pass = 'p#ss'
default_permissions.configure = ^app-
loopback_users.guest = false

vm_memory_high_watermark.relative = 0.7
disk_free_limit.absolute = 1GB
cluster_partition_handling = autoheal
quorum_queue.commands_soft_limit = 64

log.console = true
log.console.level = info
log.file = rabbit.log
log.file.level = debug
log.dir = $(LOGS)
`

func TestNodeRunsWithATypicalRabbitMQConf(t *testing.T) {
	dir := t.TempDir()
	file, data := filepath.Join(dir, "rabbitmq.conf"), filepath.Join(dir, "data")
	must(t, os.WriteFile(file, []byte(usersConf), 0o600))
	pid := filepath.Join(dir, "run", "rabbit.pid")
	t.Setenv("LOGS", dir)
	t.Setenv("RABBITMQ_PID_FILE", pid)
	t.Setenv("RABBITMQ_CONFIG_FILE", file)
	t.Setenv("RABBITMQ_CONFIG_FILES", filepath.Join(dir, "conf.d"))
	out, ctx, stop := serve(t, "--data", data)
	awaitStartupLine(t, filepath.Join(dir, "rabbit.log"))
	if got := out.String(); !strings.Contains(got, "cluster_partition_handling has no effect in Warren") || strings.Count(got, "Server startup complete") != 1 {
		t.Error(got)
	}
	if b, err := os.ReadFile(pid); err != nil || string(b) != strconv.Itoa(os.Getpid()) {
		t.Errorf("PID file: %q, %v", b, err)
	}
	status := nodeStatus(ctx, t, data)
	useAs(t, "amqp://app:p%23ss@"+status.AMQP+"/orders")
	checkOnlyUser(ctx, t, data, "app")
	client := control.NewClient(data)
	level := control.Path("warren", "nodes", status.Name, "log", "level")
	if _, err := client.Put(ctx, level, map[string]string{"value": "none"}); err != nil {
		t.Error(err)
	}
	if _, err := client.Put(ctx, level, map[string]string{"value": "loud"}); err == nil {
		t.Error("an invalid log level was accepted")
	}
	stop()
	if _, err := os.Stat(pid); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the PID file remains after shutdown: %v", err)
	}
	written, err := os.ReadFile(filepath.Join(dir, "rabbit.log"))
	if err != nil || !strings.Contains(string(written), "Server startup complete") || strings.Contains(out.String(), "msg=stopped") {
		t.Errorf("%v\n%s\n%s", err, written, out)
	}
}

// If a log rotation tool cannot send a signal, it can reopen the log with a command.
func TestLogFileIsReopenedAfterRotation(t *testing.T) {
	dir := t.TempDir()
	file, data := filepath.Join(dir, "n.log"), filepath.Join(dir, "data")
	_, ctx, stop := serve(t, "--config", "none", "--name", "n", "--data", data, "--listen", "127.0.0.1:0", "--log-file", file)
	awaitStartupLine(t, file)
	must(t, os.Rename(file, file+".1"))
	must(t, control.NewClient(data).Post(ctx, control.Path("warren", "nodes", "n", "log", "rotation"), nil, nil))
	stop()
	written, err := os.ReadFile(file)
	if err != nil || !strings.Contains(string(written), "msg=stopped") || strings.Contains(string(written), "Server startup complete") {
		t.Errorf("%v\n%s", err, written)
	}
}

func TestSetLogLevelChangesWhatIsLogged(t *testing.T) {
	data := filepath.Join(t.TempDir(), "data")
	out, ctx, stop := serve(t, "--config", "none", "--data", data, "--listen", "127.0.0.1:0")
	client := control.NewClient(data)
	for _, level := range []string{"error", "info"} {
		if _, err := client.Put(ctx, control.Path("warren", "nodes", "n", "log", "level"), map[string]string{"value": level}); err != nil {
			t.Fatal(err)
		}
		if _, err := client.Put(ctx, control.Path("vhosts", "made-at-"+level), struct{}{}); err != nil {
			t.Fatal(err)
		}
	}
	stop()
	if got := out.String(); strings.Contains(got, "made-at-error") || !strings.Contains(got, "made-at-info") {
		t.Errorf("want the virtual host that was created at log level info, and not the other:\n%s", got)
	}
}

func TestNackCountsTowardTheDeliveryLimitUnderRabbitMQ42Semantics(t *testing.T) {
	for semantics, want := range map[string]string{"4.2": "failed", "4.3": "work"} {
		t.Run(semantics, func(t *testing.T) {
			data := filepath.Join(t.TempDir(), "data")
			_, ctx, _ := serve(t, "--config", "none", "--data", data, "--listen", "127.0.0.1:0", "--delivery-count-semantics", semantics)
			status := nodeStatus(ctx, t, data)
			c, err := amqp.Dial("amqp://guest:guest@" + status.AMQP + "/")
			must(t, err)
			defer c.Close()
			ch, err := c.Channel()
			must(t, err)
			deliveries := map[string]<-chan amqp.Delivery{}
			for name, arguments := range map[string]amqp.Table{
				"work":   {"x-queue-type": "quorum", "x-delivery-limit": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "failed"},
				"failed": nil,
			} {
				_, err = ch.QueueDeclare(name, true, false, false, false, arguments)
				must(t, err)
				deliveries[name], err = ch.Consume(name, "", false, false, false, false, nil)
				must(t, err)
			}
			must(t, ch.PublishWithContext(ctx, "", "work", false, false, amqp.Publishing{Body: []byte("job")}))
			must(t, (<-deliveries["work"]).Nack(false, true))
			var next amqp.Delivery
			select {
			case next = <-deliveries["work"]:
			case next = <-deliveries["failed"]:
			case <-time.After(5 * time.Minute):
			}
			if string(next.Body) != "job" || next.RoutingKey != want {
				t.Errorf("after the nack, got %q from queue %q; want the message from %q", next.Body, next.RoutingKey, want)
			}
		})
	}
}

// serve starts a node and returns when it is ready. The node runs until stop is called or the test ends.
func serve(t *testing.T, flags ...string) (out *console, ctx context.Context, stop func()) {
	t.Helper()
	out = &console{text: "Server startup complete", seen: make(chan struct{})}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		cmd := command()
		cmd.SetArgs(append([]string{"server", "--name", "n", "--gossip", "127.0.0.1:0", "--peer", "127.0.0.1:0", "--management", "none", "--metrics", "none"}, flags...))
		cmd.SetOut(out)
		cmd.SetErr(out)
		ended <- cmd.ExecuteContext(ctx)
	}()
	select {
	case <-out.seen:
	case err := <-ended:
		t.Fatalf("%v\n%s", err, out)
	case <-time.After(5 * time.Minute):
		t.Fatalf("the node did not start:\n%s", out)
	}
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	return out, ctx, stop
}

// awaitStartupLine waits until the line that serve has seen on the console has also reached a log file.
func awaitStartupLine(t *testing.T, file string) {
	t.Helper()
	for deadline := time.Now().Add(5 * time.Minute); ; time.Sleep(time.Millisecond) {
		written, err := os.ReadFile(file)
		must(t, err)
		if strings.Contains(string(written), "Server startup complete") {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("the log file lacks the startup line:\n%s", written)
		}
	}
}

// nodeStatus is like control.Get, without its time limit of a few seconds.
func nodeStatus(ctx context.Context, t *testing.T, data string) (status control.Status) {
	t.Helper()
	must(t, control.NewClient(data).Get(ctx, "/status", &status))
	return status
}

func TestDefinitionsAreImportedOnce(t *testing.T) {
	dir := t.TempDir()
	file, data := filepath.Join(dir, "definitions.json"), filepath.Join(dir, "data")
	write := func(text string) {
		t.Helper()
		must(t, os.WriteFile(file, []byte(text), 0o600))
	}
	const first = `{"users":[{"name":"a","password":"b","tags":""}],"vhosts":[{"name":"v"}],
		"permissions":[{"user":"a","vhost":"v","configure":".*","write":".*","read":".*"}],
		"queues":[{"name":"q","vhost":"v","durable":true,"auto_delete":false,"arguments":{}}]}`
	flags := []string{"--config", "none", "--data", data, "--listen", "127.0.0.1:0", "--definitions", file}
	for _, start := range []struct {
		text, says string
	}{
		{first, "what=definitions.import"},
		{first, "the cluster has already imported these definitions"},
		{strings.Replace(first, `"name":"q"`, `"name":"r"`, 1), "msg=audit who=configuration from=" + file + " what=definitions.import"},
	} {
		write(start.text)
		out, ctx, stop := serve(t, flags...)
		if !strings.Contains(out.String(), start.says) {
			t.Errorf("want %s:\n%s", start.says, out)
		}
		status := nodeStatus(ctx, t, data)
		c, err := amqp.Dial("amqp://a:b@" + status.AMQP + "/v")
		must(t, err)
		ch, err := c.Channel()
		must(t, err)
		if _, err := ch.QueueDelete("q", false, false, false); err != nil { // delete the imported queue, to check that a restart does not import it again
			t.Error(err)
		}
		c.Close()
		checkOnlyUser(ctx, t, data, "a")
		stop()
	}
}

// checkOnlyUser checks that the node has no other user, such as guest. A failed login would show that too, but the node delays it.
func checkOnlyUser(ctx context.Context, t *testing.T, data, name string) {
	t.Helper()
	var users []struct{ Name string }
	must(t, control.NewClient(data).Get(ctx, control.Path("users"), &users))
	if len(users) != 1 || users[0].Name != name {
		t.Errorf("the users are %v, want only %s", users, name)
	}
}

// useAs checks that declarations follow the default user's permissions.
func useAs(t *testing.T, url string) {
	t.Helper()
	c, err := amqp.Dial(url)
	must(t, err)
	defer c.Close()
	for name, allowed := range map[string]bool{"app-1": true, "other": false} {
		ch, err := c.Channel()
		must(t, err)
		if _, err := ch.QueueDeclare(name, true, false, false, false, nil); (err == nil) != allowed {
			t.Errorf("declare %s: %v", name, err)
		}
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
