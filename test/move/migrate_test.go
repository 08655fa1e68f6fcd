//go:build long

package move

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/cmd/migrate"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/ports"
)

var (
	migrateQueues   = flag.Int("migrate-queues", 8, "queues in the migration that is interrupted twice")
	migrateMessages = flag.Int("migrate-messages", 40_000, "messages in the migration that is interrupted twice")
)

// migration runs warrenctl migrate for one virtual host.
type migration struct {
	t              *testing.T
	rabbit, warren *Broker
	vhost, state   string
}

type migrationReport struct {
	Plan       migrate.Plan
	Comparison migrate.Result
}

func (m *migration) command(flags ...string) *exec.Cmd {
	if !slices.Contains(flags, "--from") {
		flags = append([]string{"--from", m.rabbit.URL()}, flags...)
	}
	return m.warren.Command(append([]string{"migrate", "-p", m.vhost, "--state", m.state, "--formatter", "json"}, flags...)...)
}

// finish runs the migration to its end.
func (m *migration) finish(wantCode int, flags ...string) (report migrationReport) {
	m.t.Helper()
	var stderr bytes.Buffer
	cmd := m.command(flags...)
	cmd.Stderr = &stderr
	out, _ := cmd.Output() // the exit code is checked instead
	if code := cmd.ProcessState.ExitCode(); code != wantCode || json.Unmarshal(out, &report) != nil {
		m.t.Fatalf("exit code %d, want %d\n%s\n%s", code, wantCode, out, &stderr)
	}
	return report
}

// interrupt runs the migration through a proxy in front of Warren. After about n messages, the proxy blocks all traffic until fault()
// returns. The migration therefore cannot finish before the fault.
func (m *migration) interrupt(n, wantCode int, fault func(*os.Process)) {
	m.t.Helper()
	const bytesPerMessage = 250 // a slight underestimate, including frames and headers
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(m.t, err)
	var copying sync.WaitGroup
	defer copying.Wait()
	defer listener.Close()
	valve := &migrationValve{reached: make(chan struct{}), opened: make(chan struct{})}
	valve.reach = sync.OnceFunc(func() { close(valve.reached) })
	valve.budget.Store(int64(n) * bytesPerMessage)
	open := sync.OnceFunc(func() { close(valve.opened) })
	defer open()
	copying.Go(func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			server, err := net.Dial("tcp", m.warren.Nodes[0].AMQP)
			if err != nil {
				client.Close()
				continue
			}
			// Ignore errors. io.Copy fails when either side is killed, and the migration reports that failure.
			copying.Go(func() { _, _ = io.Copy(client, server); client.Close() })
			copying.Go(func() { _, _ = io.Copy(server, io.TeeReader(client, valve)); server.Close() })
		}
	})

	var output bytes.Buffer
	cmd := m.command("--to-amqp", "amqp://"+listener.Addr().String())
	cmd.Stdout, cmd.Stderr = &output, &output
	check(m.t, cmd.Start())
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	select {
	case err := <-exited:
		m.t.Fatalf("the migration ended with %v before it was interrupted\n%s", err, &output)
	case <-valve.reached:
	}
	fault(cmd.Process)
	open()
	if err := <-exited; cmd.ProcessState.ExitCode() != wantCode {
		m.t.Fatalf("the migration ended with %v, want exit code %d\n%s", err, wantCode, &output)
	}
}

// migrationValve lets a fixed number of bytes through, then blocks writes until the valve is opened.
type migrationValve struct {
	budget          atomic.Int64
	reach           func()
	reached, opened chan struct{}
}

func (v *migrationValve) Write(b []byte) (int, error) {
	if v.budget.Add(-int64(len(b))) < 0 {
		v.reach()
		<-v.opened
	}
	return len(b), nil
}

// fill creates queues, alternating between classic and quorum. It divides the messages evenly among the queues.
func (m *migration) fill(queues, messages int) (ledgers []*Ledger) {
	for i := range queues {
		name := fmt.Sprint("q", i)
		m.rabbit.Declare(m.vhost, name, amqp.Table{"x-queue-type": []string{"classic", "quorum"}[i%2]})
		m.rabbit.Do("POST", "bindings/"+m.vhost+"/e/amq.direct/q/"+name, `{"routing_key":"key.`+name+`"}`)
		l := NewLedger(m.t)
		l.Publish(m.rabbit, Route{m.vhost, "amq.direct", "key." + name}, messages/queues)
		ledgers = append(ledgers, l)
	}
	return ledgers
}

// verify consumes all queues in Warren, checks that every message arrived in order, and counts the duplicates.
func (m *migration) verify(ledgers []*Ledger) (duplicates int64) {
	m.t.Helper()
	for i, l := range ledgers {
		name := fmt.Sprint("q", i)
		stored := m.warren.Ready(m.vhost, name)
		stop := l.StartConsumer(m.warren, m.vhost, name, nil)
		c := l.Await(func(c Counts) bool { return c.Received+c.Duplicates+c.Foreign >= stored })
		stop()
		if left := m.rabbit.Ready(m.vhost, name); c.Missing > 0 || c.Foreign > 0 || c.Reordered > 0 || left > 0 {
			m.t.Errorf("%s: %+v, and %d messages are still in RabbitMQ", name, c, left)
		}
		duplicates += int64(c.Duplicates)
	}
	return duplicates
}

func TestMigrate(t *testing.T) {
	dir := t.TempDir()
	files := tlsfiles.Files{Cert: filepath.Join(dir, "cert"), Key: filepath.Join(dir, "key"), CA: filepath.Join(dir, "ca")}
	tlstest.NewCA(t).Write(t, files, "localhost", time.Now())
	secure, err := ports.Addresses(2)
	check(t, err)
	_, httpsPort, err := net.SplitHostPort(secure[1])
	check(t, err)
	rabbit := RabbitMQWith(t, cluster.RabbitMQOptions{Config: fmt.Sprintf(`listeners.ssl.default = %s
ssl_options.certfile = %[3]s
ssl_options.keyfile = %[4]s
ssl_options.verify = verify_none
management.ssl.ip = 127.0.0.1
management.ssl.port = %[2]s
management.ssl.certfile = %[3]s
management.ssl.keyfile = %[4]s
`, secure[0], httpsPort, files.Cert, files.Key)})
	warren := Warren(t, cluster.Options{})
	for _, c := range []struct {
		vhost string
		test  func(*testing.T, *migration)
	}{
		{"tls", func(t *testing.T, m *migration) { migrateOverTLS(t, m, "localhost:"+httpsPort, files.CA) }},
		{"features", migrateFeatures}, {"interrupted", migrateInterruptedTwice}, {"crashes", migrateWithBrokerCrashes},
	} {
		t.Run(c.vhost, func(t *testing.T) {
			m := &migration{t, rabbit.For(t), warren.For(t), c.vhost, filepath.Join(t.TempDir(), "state")}
			m.rabbit.Do("PUT", "vhosts/"+c.vhost, "{}")
			c.test(t, m)
		})
	}
}

func migrateOverTLS(t *testing.T, m *migration, api, ca string) {
	ledgers := m.fill(1, 10)
	m.rabbit.Do("PUT", "users/operator", `{"password":"secret","tags":"administrator"}`)
	flags := []string{"--from", "https://operator:secret@" + api, "--from-cacert", ca}
	if out, err := m.command(flags[:2]...).CombinedOutput(); err == nil || !bytes.Contains(out, []byte("certificate")) {
		t.Errorf("an unknown CA was accepted: %v, %s", err, out)
	}
	if queues := m.finish(69, flags...).Comparison.Queues; len(queues) != 1 || !strings.Contains(queues[0].Note, "set_permissions -p 'tls' 'operator'") {
		t.Errorf("got %+v, want the command that grants the missing permission", queues)
	}
	m.rabbit.Do("PUT", "permissions/tls/operator", `{"configure":"","write":"","read":".*"}`)
	if address := m.finish(0, flags...).Plan.SourceAMQP; !strings.HasPrefix(address, "amqps://") || m.verify(ledgers) > 0 {
		t.Errorf("the messages came from %s, or some came twice", address)
	}
}

func migrateInterruptedTwice(t *testing.T, m *migration) {
	total := *migrateMessages / *migrateQueues * *migrateQueues
	ledgers := m.fill(*migrateQueues, total)
	began := time.Now()

	m.interrupt(total/4, 130, func(p *os.Process) { check(t, p.Signal(os.Interrupt)) })
	moved, left := 0, 0
	for i := range ledgers {
		moved += m.warren.Ready(m.vhost, fmt.Sprint("q", i))
		left += m.rabbit.Ready(m.vhost, fmt.Sprint("q", i))
	}
	if moved+left != total {
		t.Errorf("after Ctrl-C, %d messages are in Warren and %d in RabbitMQ, want %d together", moved, left, total)
	}
	m.interrupt(left/3, -1, func(p *os.Process) { check(t, p.Kill()) })
	result := m.finish(0).Comparison
	took := time.Since(began)

	const mostDuplicates = 4 * 1000 // 4 queues are migrated in parallel, each with up to 1000 unacknowledged messages
	duplicates := m.verify(ledgers)
	if result.Moved != int64(total) || result.Duplicates != duplicates || duplicates > mostDuplicates {
		t.Errorf("reported %d moved and %d duplicates, want %d and %d", result.Moved, result.Duplicates, total, duplicates)
	}
	t.Logf("%d messages in %d queues took %v in three runs, with %d duplicates", total, len(ledgers), took.Round(time.Millisecond), duplicates)
}

func migrateWithBrokerCrashes(t *testing.T, m *migration) {
	const total = 30_000
	ledgers := m.fill(4, total)
	for _, b := range []*Broker{m.warren, m.rabbit} {
		m.interrupt(total/6, 69, func(*os.Process) { b.Crash() })
		b.Restart()
	}
	result := m.finish(0).Comparison
	// Moved may exceed total: if RabbitMQ loses an acknowledgement after a pass has ended, the report counts that message as moved twice.
	if duplicates := m.verify(ledgers); result.Moved < total || result.Moved+result.Duplicates != total+duplicates {
		t.Errorf("reported %d moved and %d duplicates, want %d and %d", result.Moved, result.Duplicates, total, duplicates)
	}
}

func migrateFeatures(t *testing.T, m *migration) {
	m.rabbit.Do("PUT", "users/app", `{"password":"app-secret","tags":""}`)
	m.rabbit.Do("PUT", "permissions/features/app", `{"configure":".*","write":".*","read":".*"}`)
	m.rabbit.Do("PUT", "queues/features/temporary", `{"durable":true,"auto_delete":true}`)
	m.rabbit.Declare(m.vhost, "orders", amqp.Table{"x-queue-type": "quorum"})
	m.rabbit.Declare(m.vhost, "log", amqp.Table{"x-queue-type": "stream"})
	m.rabbit.Declare(m.vhost, "silent", amqp.Table{"x-queue-type": "stream"})
	m.rabbit.Declare(m.vhost, "bystander", nil)
	log := NewLedger(t)
	log.Publish(m.rabbit, Route{m.vhost, "", "log"}, 12_000)
	NewLedger(t).Publish(m.rabbit, Route{m.vhost, "", "temporary"}, 50)
	ch := m.rabbit.Channel(m.vhost)
	check(t, ch.Confirm(false))
	check(t, ch.QueueBind("orders", "order.*", "amq.topic", false, nil))
	confirm, err := ch.PublishWithDeferredConfirm("amq.topic", "order.new", false, false, amqp.Publishing{UserId: "guest", Headers: amqp.Table{"CC": []any{"bystander"}}})
	if err != nil || !confirm.Wait() {
		t.Fatal("the publish failed: ", err)
	}
	_, err = ch.QueueDeclare("private", false, false, true, false, nil)
	check(t, err)

	plan := fmt.Sprint(m.finish(0, "--dry-run").Plan.Findings)
	for _, want := range []string{"it is exclusive", "delivery_count_semantics = 4.2", "is replicated in Warren"} {
		if !strings.Contains(plan, want) {
			t.Errorf("the findings lack %q: %s", want, plan)
		}
	}
	if m.warren.Request("GET", "vhosts/features", "", nil) == nil {
		t.Error("the dry run imported the virtual host")
	}

	m.finish(0)
	log.Publish(m.rabbit, Route{m.vhost, "", "log"}, 10)
	if result := m.finish(0).Comparison; result.Moved != 12_010+50+1 {
		t.Errorf("got %+v, want all messages to be moved", result)
	}
	log.StartConsumer(m.warren, m.vhost, "log", amqp.Table{"x-stream-offset": "first"})
	if c := log.CheckNoLoss(); c.Duplicates > 0 || c.Reordered > 0 {
		t.Errorf("the copy of the stream has %+v", c)
	}
	if left, moved := m.rabbit.Ready(m.vhost, "temporary"), m.warren.Ready(m.vhost, "temporary"); left != 0 || moved != 50 {
		t.Errorf("the auto-delete queue has %d messages in RabbitMQ and %d in Warren", left, moved)
	}

	conn, err := amqp.Dial("amqp://app:app-secret@" + m.warren.Nodes[0].AMQP + "/features")
	check(t, err)
	defer conn.Close()
	ch, err = conn.Channel()
	check(t, err)
	d, _, err := ch.Get("orders", true)
	if err != nil || d.RoutingKey != "order.new" || d.UserId != "guest" || d.Headers["x-migrated-exchange"] != "amq.topic" || m.warren.Ready(m.vhost, "bystander") != 0 {
		t.Errorf("got %+v and %v, want the original routing key and user in one queue", d, err)
	}
}
