package migrate

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/control"
)

func TestQueueIsReportedAsMigratedOnlyIfMessageCountsAgree(t *testing.T) {
	const empty = `{"messages":0}`
	const released = `{"Before":0,"Moved":5,"Duplicates":0,"NextOffset":0,"Requeues":0,"Unchecked":true,"Interrupted":false,"Consumed":false,"Exchange":false,"Pass":null}`
	resume := func(j *job) { check(t, json.Unmarshal([]byte(released), &j.record)) }
	copied := func(length int64, offsets ...int64) func(*job) {
		return func(j *job) {
			j.listed.Type, j.streamLength = "stream", length
			for _, offset := range offsets {
				j.advance(offset)
			}
		}
	}
	arrived := func(l ledger) func(*job) {
		return func(j *job) { j.Moved, j.Unchecked, j.Ledger, j.targetLedger = 5, true, &ledger{}, &l }
	}
	for name, c := range map[string]struct {
		totals string
		change func(*job)
		want   Status
	}{
		"empty":                  {empty, nil, Complete},
		"absent count":           {`{}`, nil, Incomplete},
		"null count":             {`{"messages":null}`, nil, Incomplete},
		"blank count":            {`{"messages":""}`, nil, Incomplete},
		"down":                   {`{"messages":0,"state":"down"}`, nil, Incomplete},
		"pending dead letters":   {`{"messages":5,"messages_ready":0,"messages_unacknowledged":0}`, nil, Incomplete},
		"scheduled":              {`{"messages":0,"messages_scheduled":1}`, nil, Incomplete},
		"only HTTP has messages": {`{"messages":5,"messages_ready":5}`, nil, Incomplete},
		"only AMQP has messages": {empty, func(j *job) { j.source.messages = 1 }, Incomplete},
		"consumer":               {empty, func(j *job) { j.source.consumers = 1 }, Incomplete},
		"uncounted exclusive":    {`{}`, func(j *job) { j.counted, j.listed.Exclusive = false, true }, Incomplete},
		"empty exclusive":        {empty, func(j *job) { j.counted, j.listed.Exclusive = false, true }, Complete},
		"consumed at the source": {empty, func(j *job) { j.expected = expectation{messages: 3, shared: true} }, Complete},
		"stream with retention":  {`{}`, copied(2, 7, 8), Complete},
		"gap at the start":       {`{}`, copied(9, 7, 8), Incomplete},
		"gap and retention":      {`{}`, copied(1, 0, 8), Incomplete},
		"gap at the end":         {`{}`, copied(9, 0, 1), Incomplete},
		"consumed in Warren":     {empty, arrived(ledger{Stored: 5}), Complete},
		"not stored":             {empty, arrived(ledger{Stored: 4}), Mismatch},
		"own expiration":         {empty, arrived(ledger{Stored: 5, Discarded: map[string]int64{"expired": 1}}), Complete},
		"dead letter dropped":    {empty, arrived(ledger{Stored: 5, DeadLetters: map[string]int64{"no_target": 1}}), Mismatch},
		"released state":         {empty, func(j *job) { resume(j); j.target.messages = 5 }, Complete},
		"released shortfall":     {empty, resume, Mismatch},
		"released delay queue":   {empty, func(j *job) { resume(j); j.atTarget.DeadLetters = true }, Complete},
	} {
		j := &job{counted: true}
		check(t, json.Unmarshal([]byte(c.totals), &j.listed.totals))
		if c.change != nil {
			c.change(j)
		}
		if q, _ := j.compare(); q.Status != c.want {
			t.Errorf("%s: got %+v, want %s", name, q, c.want)
		}
	}
}

// cannedSource returns a fake source broker with a fixed response for each path. Health checks fail, as if the listener were missing.
func cannedSource(t *testing.T, responses map[string]string) *broker {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "health") {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprint(w, responses[strings.TrimPrefix(r.URL.Path, "/api/")])
	}))
	t.Cleanup(server.Close)
	api, err := control.NewRemote(server.URL, nil)
	check(t, err)
	return &broker{Endpoint: Endpoint{API: api}}
}

func TestDefaultAMQPPortIsFoundEvenWithoutManagementStatistics(t *testing.T) {
	for ports, want := range map[string]string{"[25672,5672]": "amqp://127.0.0.1:5672", "[25672,5673]": ""} {
		b := cannedSource(t, map[string]string{
			"health/checks/protocol-listener/none": `{"protocols":["clustering","amqp"]}`, "health/checks/port-listener/0": `{"ports":` + ports + `}`,
		})
		check(t, b.findListeners(t.Context()))
		if got, err := b.listenerURI(); got != want {
			t.Errorf("%s: got %q and %v, want %q", ports, got, err, want)
		}
	}
}

func TestMigrationIsIncompleteUntilDelayedExchangesAreEmptyOnEveryNode(t *testing.T) {
	state, err := open(filepath.Join(t.TempDir(), "state"), false)
	check(t, err)
	defer state.close()
	const none = `{"messages_delayed":0}`
	for _, run := range []struct {
		node, details string
		ok            bool
	}{{"a", none, false}, {"b", `{}`, false}, {"b", `{"messages_delayed":1}`, false}, {"a", none, false}, {"b", none, true}} {
		m := &Migration{state: state, source: cannedSource(t, map[string]string{
			"exchanges": `[{"vhost":"v","name":"x","type":"x-delayed-message"}]`, "exchanges/v/x": run.details, "nodes": `[{"name":"a"},{"name":"b"}]`,
		})}
		m.source.overview.Node = run.node
		var result Result
		check(t, m.compareDelayed(t.Context(), &result))
		if result.OK() != run.ok {
			t.Errorf("%+v: got %+v", run, result)
		}
	}
}

func aRefusedMessageCausesNoDuplicates(t *testing.T, s *scene) {
	s.source.put(`{"password":"p","tags":""}`, "users", "plain") // this user lacks the impersonator tag
	s.source.put(`{"configure":".*","write":".*","read":".*"}`, "permissions", s.source.vhost, "plain")
	s.cfg.Target.AMQP = "amqp://plain:p@" + s.target.AMQP
	queues := map[string]string{"queue": durable, "stream": stream, "auto-delete": `{"durable":true,"auto_delete":true}`}
	for name, declaration := range queues {
		s.source.fill(name, declaration, 0, 30)
		s.source.publish("", name, amqp.Publishing{UserId: "guest"}, amqp.Publishing{})
	}
	for range 2 {
		result := s.migrate(false)
		for name := range queues {
			wantQueue(t, result, name, Incomplete, 30, 2, "refused by Warren")
		}
	}
	s.cfg.Target.AMQP = ""
	s.migrate(true)
	for name := range queues {
		if n := s.target.ready(name); n != 32 {
			t.Errorf("%s has %d messages in Warren, want 32", name, n)
		}
	}
}

func aDelayQueueCompletes(t *testing.T, s *scene) {
	s.target.put(`{}`, "vhosts", s.target.vhost)
	s.target.put(`{"durable":true,"arguments":{"x-message-ttl":0,"x-dead-letter-exchange":"","x-dead-letter-routing-key":"work"}}`, "queues", s.target.vhost, "delay")
	s.source.fill("delay", durable, 0, 3)
	s.source.fill("work", durable, 0, 1)
	wantQueue(t, s.migrate(true), "delay", Complete, 3, 0, "")
}

func thePlanIsReconciledWithTheResult(t *testing.T, s *scene) {
	s.source.fill("purged", durable, 0, 3)
	s.source.fill("deleted", durable, 0, 2)
	m := s.prepare()
	check(t, s.source.api.Delete(t.Context(), control.Path("queues", s.source.vhost, "purged", "contents"), ""))
	check(t, s.source.api.Delete(t.Context(), control.Path("queues", s.source.vhost, "deleted"), ""))
	result, err := m.Run(t.Context())
	check(t, err)
	wantQueue(t, result, "purged", Mismatch, 0, 0, "3 messages left the source")
	wantQueue(t, result, "deleted", Incomplete, 0, 0, "2 of its messages")
	s.migrate(true)
}

func aStorageQuotaIsNamed(t *testing.T, s *scene) {
	s.source.fill("q", durable, 0, 10)
	s.target.put(`{}`, "vhosts", s.target.vhost)
	s.target.put(`{"value":0}`, "vhost-limits", s.target.vhost, "max-stored-bytes")
	m := s.prepare()
	wantFinding(t, &m.Plan, NotMoved, s.target.vhost, "0 bytes free in Warren, and the messages need 10")
	ended := make(chan error, 1)
	go func() {
		_, err := m.Run(t.Context())
		ended <- err
	}()
	for !m.Progress().Blocked && len(ended) == 0 {
		time.Sleep(pollInterval / 10)
	}
	if p := m.Progress(); !strings.Contains(p.BlockedReason, "max-stored-bytes") {
		t.Errorf("got %+v, want the quota as the reason", p)
	}
	s.target.put(`{"value":-1}`, "vhost-limits", s.target.vhost, "max-stored-bytes")
	check(t, <-ended)
}
