package migrate

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/level"
)

const deduplicating = `{"durable":true,"arguments":{"x-message-deduplication":true}}`

// prepareFromRabbitMQ plans a migration as if the source were RabbitMQ, and Warren were at the given level.
func (s *scene) prepareFromRabbitMQ(at uint64) *Migration {
	s.t.Helper()
	s.cfg.NoAMQP10 = true
	m := &Migration{cfg: s.cfg}
	var err error
	m.source, err = inspect(s.t.Context(), s.cfg.Source, "the source", "--from-amqp")
	check(s.t, err)
	m.target, err = inspect(s.t.Context(), s.cfg.Target, "Warren", "--to-amqp")
	check(s.t, err)
	m.header, err = readHeader(s.cfg.StateFile, m.source.id, m.target.id)
	check(s.t, err)
	m.source.overview.Product, m.source.definitions["product_name"], m.target.level = "RabbitMQ", "RabbitMQ", at
	check(s.t, m.plan(s.t.Context()))
	return m
}

func wantNoFinding(t *testing.T, p *Plan, object, text string) {
	t.Helper()
	for _, f := range p.Findings {
		if strings.Contains(strings.Join(f.Objects, " "), object) && strings.Contains(f.Text, text) {
			t.Errorf("got the finding %+v, want none about %s with %q", f, object, text)
		}
	}
}

func uniqueJob(id, body string) amqp.Publishing {
	return amqp.Publishing{Headers: amqp.Table{"x-deduplication-header": id}, Body: []byte(body)}
}

func thePluginsQueuesGetTheScopeQueued(t *testing.T, s *scene) {
	vhost := s.source.vhost
	declarations := map[string]amqp.Table{
		"argument": {"x-message-deduplication": true},
		"cache":    {"x-message-deduplication": true, "x-cache-ttl": int64(600000), "x-cache-size": int64(10)},
		"typed":    {"x-message-deduplication": true, "weight": 1.5},
		"policy":   nil,
	}
	s.source.put(`{"pattern":"^policy$","apply-to":"queues","definition":{"x-message-deduplication":true,"x-cache-ttl":600000}}`, "policies", vhost, "on")
	declare := func(at side, queue string) *amqp.Channel {
		ch := at.channel()
		_, err := ch.QueueDeclare(queue, true, false, false, false, declarations[queue])
		check(t, err)
		return ch
	}
	for queue := range declarations {
		declare(s.source, queue)
		s.source.publish("", queue, uniqueJob("a", "moved"))
	}
	s.source.put(durable, "queues", vhost, "plain")
	s.source.put(`{"durable":true,"arguments":{"x-queue-type":"stream","x-message-deduplication":true}}`, "queues", vhost, "stream")

	for run := range 2 {
		m := s.prepareFromRabbitMQ(level.Known)
		result, err := m.Run(t.Context())
		check(t, err)
		if !result.OK() {
			t.Fatalf("run %d: %+v", run, result)
		}
		for queue := range declarations {
			object := fmt.Sprintf("queue %q", queue)
			wantQueue(t, result, queue, Complete, 1, 0, "")
			wantFinding(t, &m.Plan, Differs, object, holdsJobIDs)
			wantFinding(t, &m.Plan, Differs, object, losesScope)
			for _, text := range []string{forgetsIDs, "different properties", "even if that message was acknowledged", "x-deduplication-scope has no effect"} {
				wantNoFinding(t, &m.Plan, object, text)
			}
		}
	}
	for _, queue := range []string{"plain", "stream"} {
		if got := s.target.read("queues", vhost, queue); !strings.Contains(got, queue) || strings.Contains(got, "x-deduplication-scope") {
			t.Errorf("the queue %s is %s", queue, got)
		}
	}
	for queue := range declarations {
		ch := declare(s.target, queue) // the application's own declaration
		var got []string
		for _, body := range []string{"duplicate", "next"} {
			s.target.publish("", queue, uniqueJob("a", body))
			d, _, err := ch.Get(queue, true)
			check(t, err)
			got = append(got, string(d.Body))
		}
		if want := []string{"moved", "next"}; !slices.Equal(got, want) {
			t.Errorf("the queue %s delivered %q, want %q", queue, got, want)
		}
	}
}

func aQueueThatCannotGetTheScopeIsNamed(t *testing.T, s *scene) {
	vhost := s.source.vhost
	s.target.put(`{}`, "vhosts", vhost)
	s.target.put(deduplicating, "queues", vhost, "existing")
	s.source.put(deduplicating, "queues", vhost, "existing")
	s.source.put(deduplicating, "queues", vhost, "new")

	for source, m := range map[string]*Migration{"Warren": s.prepare(), "RabbitMQ, to level 5": s.prepareFromRabbitMQ(level.Fifth)} {
		if strings.Contains(string(m.file), "x-deduplication-scope") {
			t.Errorf("from %s, the import is %s", source, m.file)
		}
		wantFinding(t, &m.Plan, Differs, `queue "new"`, forgetsIDs)
	}
	wantFinding(t, &s.prepareFromRabbitMQ(level.Fifth).Plan, Differs, `queue "new"`, "needs cluster level 6, because Warren is at level 5")

	for _, s.cfg.SkipDefinitions = range []bool{false, true} {
		plan := &s.prepareFromRabbitMQ(level.Known).Plan
		wantFinding(t, plan, Differs, `queue "existing"`, "in its policy before you move its messages")
		wantNoFinding(t, plan, `queue "existing"`, "different properties")
	}
	s.target.put(`{"pattern":"existing","definition":{"deduplication-scope":"queued"}}`, "policies", vhost, "jobs")
	plan := &s.prepareFromRabbitMQ(level.Known).Plan
	wantFinding(t, plan, Differs, `queue "existing"`, holdsJobIDs)
	wantNoFinding(t, plan, `queue "existing"`, losesScope)
}
