package move

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/migrate"
	"github.com/warrenmq/warren/test/cluster"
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
	return m.warren.Command(append([]string{"migrate", "--from", m.rabbit.URL(), "-p", m.vhost, "--state", m.state, "--formatter", "json"}, flags...)...)
}

// finish runs the migration to its end.
func (m *migration) finish(wantCode int, flags ...string) (report migrationReport) {
	m.t.Helper()
	var stderr bytes.Buffer
	cmd := m.command(flags...)
	cmd.Stderr = &stderr
	out, _ := cmd.Output() // judged by the exit code
	if code := cmd.ProcessState.ExitCode(); code != wantCode || json.Unmarshal(out, &report) != nil {
		m.t.Fatalf("exit code %d, want %d\n%s\n%s", code, wantCode, out, &stderr)
	}
	return report
}

// inWarren counts the messages of the virtual host.
func (m *migration) inWarren() (total int, err error) {
	var queues []struct{ Messages int }
	err = m.warren.Request("GET", "queues/"+m.vhost+"?columns=messages", "", &queues)
	for _, q := range queues {
		total += q.Messages
	}
	return total, err
}

// interrupt starts the migration and calls fault once Warren has n messages.
func (m *migration) interrupt(n, wantCode int, fault func(*os.Process)) {
	m.t.Helper()
	var output bytes.Buffer
	cmd := m.command()
	cmd.Stdout, cmd.Stderr = &output, &output
	check(m.t, cmd.Start())
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	Eventually(m.t, func() error {
		if total, err := m.inWarren(); len(exited) == 0 && total < n {
			return fmt.Errorf("%d of %d messages have arrived (%v)", total, n, err)
		}
		return nil
	})
	fault(cmd.Process)
	if err := <-exited; cmd.ProcessState.ExitCode() != wantCode {
		m.t.Fatalf("the migration ended with %v, want exit code %d\n%s", err, wantCode, &output)
	}
}

// fill creates classic and quorum queues in turn, and publishes an equal share of the messages to each.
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
	rabbit, warren := RabbitMQ(t), Warren(t, cluster.Options{})
	for _, c := range []struct {
		vhost string
		test  func(*testing.T, *migration)
	}{
		{"features", migrateFeatures}, {"interrupted", migrateInterruptedTwice}, {"crashes", migrateWithBrokerCrashes},
	} {
		t.Run(c.vhost, func(t *testing.T) {
			m := &migration{t, rabbit.For(t), warren.For(t), c.vhost, filepath.Join(t.TempDir(), "state")}
			m.rabbit.Do("PUT", "vhosts/"+c.vhost, "{}")
			c.test(t, m)
		})
	}
}

func migrateInterruptedTwice(t *testing.T, m *migration) {
	total := *migrateMessages / *migrateQueues * *migrateQueues
	ledgers := m.fill(*migrateQueues, total)
	began := time.Now()

	m.interrupt(total/10, 130, func(p *os.Process) { check(t, p.Signal(os.Interrupt)) })
	moved, left := 0, 0
	for i := range ledgers {
		moved += m.warren.Ready(m.vhost, fmt.Sprint("q", i))
		left += m.rabbit.Ready(m.vhost, fmt.Sprint("q", i))
	}
	if moved+left != total {
		t.Errorf("after Ctrl-C, %d messages are in Warren and %d in RabbitMQ, want %d together", moved, left, total)
	}
	m.interrupt(moved+left/5, -1, func(p *os.Process) { check(t, p.Kill()) })
	result := m.finish(0).Comparison
	took := time.Since(began)

	const mostDuplicates = 4 * 1000 // queues in parallel, times the window
	duplicates := m.verify(ledgers)
	if result.Moved != int64(total) || result.Duplicates != duplicates || duplicates > mostDuplicates {
		t.Errorf("reported %d moved and %d duplicates, want %d and %d", result.Moved, result.Duplicates, total, duplicates)
	}
	t.Logf("%d messages in %d queues took %v in three runs, with %d duplicates", total, len(ledgers), took.Round(time.Millisecond), duplicates)
}

func migrateWithBrokerCrashes(t *testing.T, m *migration) {
	const total = 60_000
	ledgers := m.fill(4, total)
	for _, b := range []*Broker{m.warren, m.rabbit} {
		moved, _ := m.inWarren() // 0 before the virtual host is imported
		m.interrupt(moved+total/20, 69, func(*os.Process) { b.Crash() })
		b.Restart()
	}
	result := m.finish(0).Comparison
	if duplicates := m.verify(ledgers); result.Moved != total || result.Duplicates != duplicates {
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
	if _, err := m.inWarren(); err == nil {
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
