//go:build system

package sim

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/test/chaos/workload"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

// interruptedResponse is an HTTP response writer that runs a callback before its first write. At that point, the backup has already
// captured the queues' state.
type interruptedResponse struct {
	*httptest.ResponseRecorder
	interrupt func()
}

func (r *interruptedResponse) Write(p []byte) (int, error) {
	if interrupt := r.interrupt; interrupt != nil {
		r.interrupt = nil
		interrupt()
	}
	return r.ResponseRecorder.Write(p)
}

// takeBackup requests a backup. The optional interrupt callback runs before the backup reads any message.
func takeBackup(m *Machine, query string, interrupt func()) *httptest.ResponseRecorder {
	r := &interruptedResponse{httptest.NewRecorder(), interrupt}
	m.Node().API().ServeHTTP(r, httptest.NewRequest("GET", "/api/warren/backup"+query, nil))
	return r.ResponseRecorder
}

// backupContents returns a one-line description of each section and record in a backup.
func backupContents(t *testing.T, response *httptest.ResponseRecorder) map[string]string {
	t.Helper()
	if _, err := backup.Verify(bytes.NewReader(response.Body.Bytes())); err != nil {
		t.Fatalf("status %d, %v: %.200q", response.Code, err, response.Body)
	}
	contents, section := map[string]string{}, ""
	r, err := backup.NewReader(response.Body)
	for err == nil {
		var record backup.Record
		switch record, err = r.Next(); v := record.(type) {
		case *backup.Queue:
			section = fmt.Sprint(v.Kind, " ", v.Name)
			contents[section] = fmt.Sprintf("next %d:", v.NextSeq)
		case *backup.Message:
			contents[section] += " " + strings.TrimRight(string(v.Body), ".") + strings.Repeat("+", int(v.Returned)) + mark(v.Delivered) +
				map[backup.State]string{backup.Scheduled: fmt.Sprint("@", v.Due), backup.DeadLettered: "/" + v.Reason.String()}[v.State]
		case *backup.Omitted:
			contents["omitted "+v.Name] = v.Reason
		case *backup.Retained:
			contents["retained "+v.Topic] = string(v.Payload)
		case *backup.Session:
			contents["session "+v.ClientID] = v.User
		}
	}
	if err != io.EOF {
		t.Fatal(err)
	}
	return contents
}

func wantBackup(t *testing.T, response *httptest.ResponseRecorder, want map[string]string) {
	t.Helper()
	if got := backupContents(t, response); !maps.Equal(got, want) {
		t.Errorf("the backup holds\n%q, want\n%q", got, want)
	}
}

// spareWithoutReplicas starts a fourth node. It returns as soon as the node serves clients, before the node gets any existing replicas.
func spareWithoutReplicas(c *Cluster) *Machine {
	m := c.Spare()
	m.Start()
	c.Await(time.Minute, "the new node serves clients", func() bool { return m.Node() != nil })
	return m
}

func TestBackupIncludesEveryMessageKindWithoutSideEffects(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		transferQueues(c, "1", "2", "3")
		s := c.Connect("client", c.Machines[1])
		s.Must(&wire.ConfirmSelect{},
			&wire.QueueDeclare{Queue: "events", Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}},
			&wire.QueueDeclare{Queue: "stuck", Durable: true, Arguments: wire.Table{"x-queue-type": "quorum", "x-message-ttl": int32(0),
				"x-dead-letter-exchange": "amq.fanout", "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"}},
			&wire.QueueDeclare{Queue: "transient"}, &wire.QueueDeclare{Queue: "private", Exclusive: true},
			&wire.ExchangeDeclare{Exchange: "later", Type: "x-delayed-message", Durable: true, Arguments: wire.Table{"x-delayed-type": "direct"}},
			&wire.ExchangeDeclare{Exchange: "news", Type: "x-recent-history", Durable: true},
			&wire.BasicGet{Queue: "in"}, &wire.BasicGet{Queue: "in"})
		if err := s.Send(&wire.BasicReject{DeliveryTag: 2, Requeue: true}); err != nil {
			t.Fatal(err)
		}
		due := time.Now().Add(time.Hour).UnixMilli()
		s.PublishTo("stuck", "expired")
		s.publishIDs("", "left", wire.Table{"x-deliver-at": due - 1000}, "scheduled")
		s.publishIDs("later", "k", wire.Table{"x-delay": int32(3_600_000)}, "delayed")
		s.publishIDs("news", "k", nil, "headline")
		s.AwaitConfirms(time.Second)
		s.api(c.Machines[0], "PUT", "/api/queues/%2F/left/scheduled/scheduled", fmt.Sprintf(`{"deliver_at":%d}`, due), new(any))
		device := connectMQTT(t, c, 0, mc.Persistent("device"), "CONNACK")
		device.exchange(mc.Subscribe("commands", 1), "SUBACK #1 0x01")
		retained := mc.Publish(2, "state", "on", 1)
		retained.Retain = true
		device.exchange(retained, "PUBACK #2 0x10")
		device.Close()
		time.Sleep(time.Second)

		want := map[string]string{
			"queue in": "next 4: 1* 2+* 3*", "queue left": fmt.Sprint("next 1: scheduled@", due), "queue right": "next 1:",
			"queue stuck": "next 2: expired/expired", "stream events": "next 1:", "delayed later": "next 2: delayed", "history news": "next 2: headline",
			"omitted transient": "not replicated", "omitted private": "exclusive",
			"retained state": "on", "session device": "guest", "queue mqtt-subscription-deviceqos1": "next 1:",
		}
		for i, m := range append(slices.Clone(c.Machines), nil) {
			if m == nil { // start the fourth node last: it brings new groups, and backups wait until those groups have leaders
				m = spareWithoutReplicas(c)
			}
			s.PublishTo("events", fmt.Sprint(i)) // when the backup starts, only the leader knows that this message is committed
			s.AwaitConfirms(time.Second)
			want["stream events"] = fmt.Sprintf("next %d: %s", i+2, strings.Join(numbers(0, i), " "))
			began := time.Now()
			wantBackup(t, takeBackup(m, "", nil), want)
			if i < 3 && time.Since(began) > time.Second { // check the duration only for the first three nodes, because the fourth node's join causes leadership transfers
				t.Errorf("the backup through %s took %v", m.Name, time.Since(began))
			}
		}
		wantBackup(t, takeBackup(c.Machines[2], "?vhost=%2F&queue=in", nil), map[string]string{"queue in": want["queue in"]})

		k := c.Connect("consumer", c.Machines[2])
		k.Must(&wire.BasicConsume{Queue: "in", ConsumerTag: "c"})
		if got := k.Deliveries(3, time.Second); got != "2* 3" {
			t.Errorf("deliveries after the backups: %q", got)
		}
	}, withMQTT)
}

func TestABackupSurvivesCompactionAndLeaderLossButNotReplicaLoss(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "q", 1)
		s := c.Publisher("client", c.Machines[0])
		fill := func(n int) {
			for _, number := range numbers(1, n) {
				s.PublishTo("q", number+strings.Repeat(".", segmentBytes/4))
				s.AwaitConfirms(5 * time.Second)
			}
		}
		fill(16)
		wantBackup(t, takeBackup(c.Machines[0], "", func() {
			s.Must(&wire.QueueDelete{Queue: "q"}, &wire.QueueDeclare{Queue: "q", Durable: true})
			time.Sleep(15 * time.Second) // wait for the group to take a snapshot and for the log to be compacted
			c.Machines[1].Kill()
		}), map[string]string{"queue q": "next 17: " + strings.Join(numbers(1, 16), " ")})

		fill(1)
		wantBackup(t, takeBackup(c.Machines[2], "", nil), map[string]string{"queue q": "next 2: 1"})

		c.Machines[1].Start()
		c.AwaitReady(time.Minute)
		// Test a backup through a new node that has no replica of q. Back up only q: a full backup would wait for the groups created for
		// that node, and the node could get a replica of q in the meantime.
		broken := takeBackup(spareWithoutReplicas(c), "?vhost=%2F&queue=q", func() {
			for _, m := range c.Machines {
				m.Kill()
			}
		})
		if _, err := backup.Verify(broken.Body); !errors.Is(err, backup.ErrFailed) || !strings.Contains(err.Error(), "copy queue group") {
			t.Errorf("verifying a backup whose source died: %v", err)
		}
	}, func(c *Cluster) { c.limits = shortLogs })
}

// A transaction spans several queue groups, and its coordinator dies after the primary group has committed. The backup begins before the
// other groups learn of the commit.
func TestABackupWaitsForCommittedTransactions(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		transferQueues(c, "1")
		for _, m := range c.Machines {
			m.SlowDisk(20 * time.Millisecond) // makes each step of the commit take about 20 ms
		}
		s := beginTransfer(c, c.Machines[2])
		if err := s.Send(&wire.TxCommit{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(50 * time.Millisecond)
		c.Machines[2].Kill()
		wantBackup(t, takeBackup(c.Machines[0], "", nil), map[string]string{"queue in": "next 2:", "queue left": "next 2: 1", "queue right": "next 2: 1"})

		c.Machines[1].Kill()
		if r := takeBackup(c.Machines[0], "", nil); r.Code != http.StatusServiceUnavailable {
			t.Errorf("without a majority: %d %.200q", r.Code, r.Body)
		}
	})
}

func TestBackupsOverHTTPEndWhenTheyStallOrFillTheDisk(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[0]
		s := c.Connect("client", m)
		s.Must(&wire.ConfirmSelect{}, &wire.QueueDeclare{Queue: "q", Durable: true})
		for range 32 {
			s.PublishTo("q", strings.Repeat(".", segmentBytes/4))
			s.AwaitConfirms(5 * time.Second)
		}
		dial := c.network.Dialer("operator")
		client := http.Client{Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext:       func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr) },
		}}
		get := func(path string, status int) io.ReadCloser {
			t.Helper()
			r, err := client.Get("http://guest:guest@" + m.host + ":" + workload.HTTPPort + path)
			if err != nil {
				t.Fatal(err)
			}
			if r.StatusCode != status || (status == http.StatusOK && r.Uncompressed) {
				t.Errorf("GET %s: status %d, compressed %v", path, r.StatusCode, r.Uncompressed)
			}
			return r.Body
		}
		wantAudit := func(text string) {
			t.Helper()
			var lines []struct{ What string }
			s.api(m, "GET", "/api/warren/audit?text="+url.QueryEscape(text), "", &lines)
			if len(lines) != 1 {
				t.Errorf("audit lines with %q: %v", text, lines)
			}
		}

		slow, stalled := get("/api/warren/backup", http.StatusOK), get("/api/warren/backup", http.StatusOK)
		defer slow.Close()
		defer stalled.Close()
		get("/api/warren/backup", http.StatusServiceUnavailable).Close()
		time.Sleep(70 * time.Second) // longer than the normal HTTP response timeout; backups must be exempt from it
		if summary, err := backup.Verify(slow); err != nil || summary.Totals.Messages != 32 {
			t.Errorf("the slow client read %+v, %v", summary, err)
		}
		time.Sleep(time.Minute)
		wantAudit("backup.completed")
		wantAudit("has not read the backup for 2m0s")
		if _, err := backup.Verify(stalled); !errors.Is(err, backup.ErrTruncated) {
			t.Errorf("the stalled client read %v", err)
		}

		events := get("/api/warren/events?watch=/api/warren/backup", http.StatusOK)
		lines := bufio.NewScanner(events)
		for lines.Scan() && !strings.HasPrefix(lines.Text(), "data:") {
		}
		events.Close()
		if !strings.Contains(lines.Text(), "cannot watch a backup") {
			t.Errorf("watching a backup: %.200s", lines.Text())
		}

		interrupted := get("/api/warren/backup", http.StatusOK)
		defer interrupted.Close()
		c.change(m, "PUT", "/api/warren/nodes/n1/limits/disk", `{"value":"2000GB"}`)
		time.Sleep(3 * time.Second)
		file, broken := io.ReadAll(interrupted)
		if _, err := backup.Verify(bytes.NewReader(file)); broken == nil || !errors.Is(err, backup.ErrFailed) || !strings.Contains(err.Error(), "disk alarm") {
			t.Errorf("with a new disk alarm, the response ended with %v and verified with %v", broken, err)
		}
		if contents := backupContents(t, takeBackup(m, "", func() { time.Sleep(3 * time.Second) })); len(contents) != 1 {
			t.Errorf("with an earlier disk alarm, the backup holds %q", contents)
		}
	}, func(c *Cluster) { c.serveHTTP = true })
}
