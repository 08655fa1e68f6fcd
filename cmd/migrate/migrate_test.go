package migrate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/cmd/control"
)

const (
	durable = `{"durable":true}`
	stream  = `{"durable":true,"arguments":{"x-queue-type":"stream"}}`
)

func TestMigration(t *testing.T) {
	t.Parallel()
	source, target := startPair(t)
	for name, test := range map[string]func(*testing.T, *scene){
		"messages":      messagesKeepTheirPropertiesAndReachOnlyTheirQueue,
		"links":         shovelsAndUpstreamsAreImportedPaused,
		"dry run":       preparingReportsAndChangesNothing,
		"credentials":   theImportKeepsTheLoginOfTheMigration,
		"permissions":   missingPermissionsAreNamedAndNotGranted,
		"cancel":        cancelingCausesNoDuplicates,
		"crash":         aCrashLosesNothingAndItsDuplicatesAreCounted,
		"limits":        messagesThatWarrenWouldDropStayAtTheSource,
		"requeues":      deliveryLimitsAreNotUsedUp,
		"clients":       messagesThatClientsHoldAreNamed,
		"stream":        aStreamIsCopiedAndResumedByOffset,
		"mismatch":      droppedMessagesAreAMismatch,
		"deduplication": aQueueThatDeduplicatesInWarrenIsMovedFromLevel4,
		"plugin":        thePluginsQueuesGetTheScopeQueued,
		"no scope":      aQueueThatCannotGetTheScopeIsNamed,
		"refusal":       aRefusedMessageCausesNoDuplicates,
		"delay queue":   aDelayQueueCompletes,
		"reconcile":     thePlanIsReconciledWithTheResult,
		"quota":         aStorageQuotaIsNamed,
		"new queue":     aQueueDeclaredDuringTheRunIsReported,
		"leftover user": anyRunDeletesTheUserOfAKilledRun,
		"wrong address": aWrongAddressOrStateFileIsRefused,
	} {
		t.Run(name, func(t *testing.T) { test(t, newScene(t, source, target)) })
	}
}

func messagesKeepTheirPropertiesAndReachOnlyTheirQueue(t *testing.T, s *scene) {
	ch := s.source.channel()
	for _, queue := range []string{"a", "b", "empty"} {
		s.source.put(durable, "queues", s.source.vhost, queue)
		check(t, ch.QueueBind(queue, "key."+queue, "amq.direct", false, nil))
	}
	s.source.publish("amq.direct", "key.a", amqp.Publishing{UserId: "guest", Priority: 3, Headers: amqp.Table{"CC": []any{"key.b"}}, Body: []byte("routed")})
	s.source.publish("", "a", amqp.Publishing{Headers: amqp.Table{"CC": []any{"b"}}, Body: []byte("copied")})
	s.source.publish("", "a", amqp.Publishing{MessageId: "id", Body: []byte("direct")})
	s.source.fill("unselected", durable, 0, 1)
	s.cfg.Queues = regexp.MustCompile(`^(a|b|empty)$`)

	result := s.migrate(true)
	wantQueue(t, result, "a", Complete, 3, 0, "")
	wantQueue(t, result, "b", Complete, 2, 0, "")
	a := s.target.receive("a", nil)
	if len(a) != 3 || s.target.ready("b") != 2 || s.source.ready("a") != 0 || s.source.ready("unselected") != 1 || s.target.ready("unselected") != 0 {
		t.Fatalf("wrong counts after %+v", result)
	}
	if m := a[0]; m.RoutingKey != "key.a" || m.Headers[exchangeHeader] != "amq.direct" || m.Headers["CC"] == nil || m.UserId != "guest" || m.Priority != 3 {
		t.Errorf("the routed message is %+v", m)
	}
	if m := a[2]; m.Exchange != "" || m.RoutingKey != "a" || m.Headers != nil || m.MessageId != "id" {
		t.Errorf("the direct message is %+v", m)
	}
}

func preparingReportsAndChangesNothing(t *testing.T, s *scene) {
	vhost := s.source.vhost
	s.source.fill("mirrored", `{"durable":true,"arguments":{"x-message-ttl":86400000}}`, 0, 2)
	s.source.put(`{"pattern":"^mirrored$","definition":{"ha-mode":"all"}}`, "policies", vhost, "ha")
	s.source.put(`{"type":"x-delayed-message","durable":true,"arguments":{"x-delayed-type":"direct"}}`, "exchanges", vhost, "later")
	s.target.put(`{}`, "vhosts", vhost)
	s.target.put(`{"value":1}`, "vhost-limits", vhost, "max-queues")
	s.source.put(durable, "queues", vhost, "second")
	before := s.source.read("definitions") + s.target.read("definitions")

	plan := &s.prepare().Plan
	wantFinding(t, plan, Differs, `policy "ha"`, "ha-mode has no effect")
	wantFinding(t, plan, NotImported, `queue "second"`, "would exceed the limit of 1 queue(s)")
	wantFinding(t, plan, NotMoved, `queue "mirrored"`, "does not exist in Warren")
	wantFinding(t, plan, NotMoved, `exchange "later"`, "delayed messages")
	if _, err := os.Stat(s.cfg.StateFile); err == nil || before != s.source.read("definitions")+s.target.read("definitions") || s.source.ready("mirrored") != 2 {
		t.Error("Prepare changed a broker or wrote the state file")
	}
	if result := s.migrate(false); len(result.NotImported) != 2 {
		t.Errorf("got %+v, want the two queues that the plan announced", result.NotImported)
	}
}

func shovelsAndUpstreamsAreImportedPaused(t *testing.T, s *scene) {
	uri := "amqp://guest:link-secret@" + s.source.AMQP
	s.source.put(`{"value":{"uri":"`+uri+`"}}`, "parameters", "federation-upstream", s.source.vhost, "up")
	s.source.put(`{"value":{"src-uri":"`+uri+`","src-queue":"a","dest-uri":"`+uri+`","dest-queue":"b"}}`, "parameters", "shovel", s.source.vhost, "move")
	s.cfg.SkipMessages = true
	plan := &s.prepare().Plan
	wantFinding(t, plan, Differs, `shovel "move"`, "resume_shovel")
	wantFinding(t, plan, Differs, `federation-upstream "up"`, "resume_federation_upstream")
	if text := fmt.Sprint(plan); strings.Contains(text, "link-secret") {
		t.Errorf("the plan has a password: %s", text)
	}
	s.migrate(true)
	if exported := s.target.read("definitions", s.target.vhost); strings.Count(exported, `"paused":true`) != 2 {
		t.Errorf("want two paused parameters in %s", exported)
	}
	check(t, s.source.api.Delete(t.Context(), control.Path("vhosts", s.source.vhost), "")) // delete the vhost, or its shovel would keep retrying
}

func theImportKeepsTheLoginOfTheMigration(t *testing.T, s *scene) {
	vhost := s.source.vhost
	s.source.put(`{"password":"old-secret","tags":"administrator"}`, "users", "operator")
	s.source.put(`{"configure":"","write":"","read":".*"}`, "permissions", vhost, "operator")
	s.target.put(`{"password":"new-secret","tags":"administrator"}`, "users", "operator")
	s.source.put(`{"pattern":"^q$","definition":{"max-length":5}}`, "policies", vhost, "p")
	s.source.fill("q", durable, 0, 1)
	s.cfg.Source, s.cfg.Target = s.source.remote("operator", "old-secret"), s.target.remote("operator", "new-secret")

	wantFinding(t, &s.prepare().Plan, Differs, `user "operator"`, "keeps the password")
	wantQueue(t, s.migrate(true), "q", Complete, 1, 0, "")
	state, err := os.ReadFile(s.cfg.StateFile)
	if err != nil || bytes.Contains(state, []byte("secret")) {
		t.Errorf("the state file is unreadable (%v) or has a password", err)
	}

	// A later run adds new definitions, and keeps the operator's changes.
	s.target.put(`{"pattern":"^q$","definition":{"max-length":77}}`, "policies", vhost, "p")
	s.source.fill("new", durable, 0, 1)
	wantQueue(t, s.migrate(true), "new", Complete, 1, 0, "")
	if policy := s.target.read("policies", vhost, "p"); !strings.Contains(policy, "77") {
		t.Errorf("the policy was overwritten: %s", policy)
	}
}

func missingPermissionsAreNamedAndNotGranted(t *testing.T, s *scene) {
	s.source.fill("q", durable, 0, 1)
	s.source.put(`{"password":"p","tags":"administrator"}`, "users", "auditor")
	s.cfg.Source = s.source.remote("auditor", "p")
	wantFinding(t, &s.prepare().Plan, NotMoved, `queue "q"`, "rabbitmqctl set_permissions -p '"+s.source.vhost+"' 'auditor' '' '' '.*'")
	s.migrate(false)
	if granted := s.source.read("permissions", s.source.vhost, "auditor"); granted != "" {
		t.Errorf("the source now has the permissions %s", granted)
	}
	s.source.put(`{"configure":"^c","write":"^w","read":"^r"}`, "permissions", s.source.vhost, "auditor")
	wantFinding(t, &s.prepare().Plan, NotMoved, `queue "q"`, "'auditor' '^c' '^w' '.*'")
}

func cancelingCausesNoDuplicates(t *testing.T, s *scene) {
	const n = window + 200
	s.source.fill("q", `{"durable":true,"auto_delete":true}`, 0, n)
	if err := s.interrupt(5000, false); !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v, want a cancellation", err)
	}
	if left, moved := s.source.ready("q"), s.target.ready("q"); left+moved != n { // the interruption must not auto-delete the queue
		t.Fatalf("%d messages are left and %d moved, want %d together", left, moved, n)
	}
	result := s.migrate(true)
	wantQueue(t, result, "q", Complete, n, 0, "")
	if duplicates := wantNumbers(t, s.target.receive("q", nil), n); duplicates != 0 || result.Duplicates != 0 {
		t.Errorf("%d duplicates arrived and %d were reported", duplicates, result.Duplicates)
	}
}

func aCrashLosesNothingAndItsDuplicatesAreCounted(t *testing.T, s *scene) {
	const n = 300
	s.source.fill("q", durable, 0, n)
	if err := s.interrupt(5000, true); err == nil || !strings.Contains(err.Error(), "lost the connection to Warren") {
		t.Fatalf("got %v, want a lost connection", err)
	}
	result := s.migrate(true)
	wantQueue(t, result, "q", Complete, n, 0, "")
	if duplicates := wantNumbers(t, s.target.receive("q", nil), n); duplicates != result.Duplicates {
		t.Errorf("%d duplicates arrived and %d were reported", duplicates, result.Duplicates)
	}
}

func messagesThatWarrenWouldDropStayAtTheSource(t *testing.T, s *scene) {
	s.target.put(`{}`, "vhosts", s.target.vhost)
	s.target.put(`{"durable":true,"arguments":{"x-max-length":3}}`, "queues", s.target.vhost, "count")
	s.target.put(`{"durable":true,"arguments":{"x-max-length-bytes":4}}`, "queues", s.target.vhost, "bytes")
	s.source.fill("count", durable, 0, 5)
	s.source.fill("bytes", durable, 0, 5)
	s.source.fill("large", durable, 0, 2)
	s.source.publish("", "large", amqp.Publishing{Body: make([]byte, maxMessageBytes+1)}, amqp.Publishing{})

	s.migrate(false)
	result := s.migrate(false) // a second run neither moves nor duplicates messages
	wantQueue(t, result, "count", Incomplete, 3, 2, "length limit")
	wantQueue(t, result, "large", Incomplete, 2, 2, "4097 bytes, and Warren's max_message_size is 4096")
	for queue, n := range map[string]int{"count": 3, "large": 2} {
		if duplicates := wantNumbers(t, s.target.receive(queue, nil), n); duplicates != 0 {
			t.Errorf("%s has %d duplicates", queue, duplicates)
		}
	}
	wantQueue(t, result, "bytes", Incomplete, 4, 1, "length limit")
	wantNumbers(t, s.target.receive("bytes", nil), 4)
}

func deliveryLimitsAreNotUsedUp(t *testing.T, s *scene) {
	s.source.fill("none", `{"durable":true,"arguments":{"x-queue-type":"quorum","x-delivery-limit":0}}`, 0, 1)
	s.source.fill("one", `{"durable":true,"arguments":{"x-queue-type":"quorum","x-delivery-limit":1}}`, 0, 0)
	s.source.publish("", "one", amqp.Publishing{Body: make([]byte, maxMessageBytes+1)})
	wantQueue(t, s.migrate(false), "one", Incomplete, 0, 1, "max_message_size")
	result := s.migrate(false)
	wantQueue(t, result, "none", Incomplete, 0, 1, "--ignore-delivery-limit")
	wantQueue(t, result, "one", Incomplete, 0, 1, "--ignore-delivery-limit")
	s.cfg.IgnoreDeliveryLimit, s.cfg.Queues = true, regexp.MustCompile("none")
	wantQueue(t, s.migrate(true), "none", Complete, 1, 0, "")
}

func messagesThatClientsHoldAreNamed(t *testing.T, s *scene) {
	ch := s.source.channel()
	check(t, ch.Qos(1, 0, false))
	for queue, declaration := range map[string]string{"shared": durable, "single": `{"durable":true,"arguments":{"x-single-active-consumer":true}}`} {
		s.source.fill(queue, declaration, 0, 3)
		deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
		check(t, err)
		<-deliveries
	}
	s.source.fill("taken", durable, 0, 2)
	deliveries, err := ch.Consume("taken", "", false, true, false, false, nil)
	check(t, err)
	<-deliveries
	_, err = ch.QueueDeclare("private", false, false, true, false, nil)
	check(t, err)
	s.source.publish("", "private", amqp.Publishing{})
	replies, err := ch.QueueDeclare("", false, true, false, false, nil)
	check(t, err)

	result := s.migrate(false)
	wantQueue(t, result, "shared", Incomplete, 2, 1, "unacknowledged")
	wantQueue(t, result, "single", Incomplete, 0, 3, "single active consumer")
	wantQueue(t, result, "taken", Incomplete, 0, 2, "in exclusive use")
	wantQueue(t, result, replies.Name, Complete, 0, 0, "")
	wantQueue(t, result, "private", Incomplete, 0, 1, "exclusive")
}

func aStreamIsCopiedAndResumedByOffset(t *testing.T, s *scene) {
	s.source.fill("log", stream, 0, 5)
	wantQueue(t, s.migrate(true), "log", Complete, 5, 0, "")
	s.source.fill("log", stream, 5, 8)
	wantQueue(t, s.migrate(true), "log", Complete, 8, 0, "")
	copied := s.target.receive("log", amqp.Table{streamOffset: "first"})
	if duplicates := wantNumbers(t, copied, 8); duplicates != 0 || copied[7].Headers[offsetHeader] != int64(7) || s.source.ready("log") != 8 {
		t.Errorf("%d duplicates, and the last message is %+v", duplicates, copied[7])
	}
}

func droppedMessagesAreAMismatch(t *testing.T, s *scene) {
	s.target.put(`{}`, "vhosts", s.target.vhost)
	s.target.put(`{"durable":true,"arguments":{"x-message-ttl":0}}`, "queues", s.target.vhost, "q")
	s.source.fill("q", durable, 0, 2)
	for range 2 { // a second run must report the same problem
		wantQueue(t, s.migrate(false), "q", Mismatch, 2, 0, "expired: 2")
	}
	for _, s.cfg.AcceptMissing = range []bool{true, false} {
		s.migrate(true)
	}
}

func aQueueThatDeduplicatesInWarrenIsMovedFromLevel4(t *testing.T, s *scene) {
	vhost, queues := s.target.vhost, []string{"argument", "late policy"}
	s.target.put(`{}`, "vhosts", vhost)
	s.target.put(`{"durable":true,"arguments":{"x-message-deduplication":true}}`, "queues", vhost, "argument")
	for _, queue := range queues {
		s.source.put(durable, "queues", vhost, queue)
		s.source.publish("", queue, amqp.Publishing{MessageId: "same", Body: []byte("0")}, amqp.Publishing{MessageId: "same", Body: []byte("1")})
	}
	m := s.prepare()
	m.target.level = level.Third
	for _, j := range m.jobs {
		m.describeQueue(j, listedQueue{})
	}
	wantFinding(t, &m.Plan, NotMoved, "argument", "deduplicates in Warren")
	s.target.put(`{"pattern":"late","apply-to":"queues","definition":{"message-deduplication":true}}`, "policies", vhost, "on")
	result, err := m.Run(t.Context())
	check(t, err)
	for _, queue := range queues {
		wantQueue(t, result, queue, Incomplete, 0, 2, "deduplicates in Warren")
	}

	if plan := fmt.Sprint(s.prepare().Plan.Findings); strings.Contains(plan, "deduplicates in Warren") {
		t.Errorf("at the current level, the findings are %s", plan)
	}
	s.migrate(true)
	for _, queue := range queues {
		wantNumbers(t, s.target.receive(queue, nil), 2)
	}
}

func aQueueDeclaredDuringTheRunIsReported(t *testing.T, s *scene) {
	s.source.fill("early", durable, 0, 1)
	s.cfg.Queues = regexp.MustCompile(`^(early|late)$`)
	m := s.prepare()
	s.source.fill("late", durable, 0, 2)
	s.source.fill("unselected", durable, 0, 1)
	result, err := m.Run(t.Context())
	check(t, err)
	wantQueue(t, result, "late", Incomplete, 0, 2, "declared after")
	if result.OK() || len(result.Queues) != 2 {
		t.Errorf("got %+v, want an incomplete migration of two queues", result)
	}
	wantQueue(t, s.migrate(true), "late", Complete, 2, 0, "")
}

func anyRunDeletesTheUserOfAKilledRun(t *testing.T, s *scene) {
	s.cfg.SkipMessages = true
	s.migrate(true)
	s.target.put(`{"password":"p","tags":"impersonator"}`, "users", s.prepare().temporaryName())
	s.migrate(true)
}

func aWrongAddressOrStateFileIsRefused(t *testing.T, s *scene) {
	refused := func(cfg Config, text string) {
		t.Helper()
		m, err := Prepare(t.Context(), cfg)
		if err == nil {
			_, err = m.Run(t.Context())
		}
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("got %v, want an error with %q", err, text)
		}
	}
	s.source.fill("q", durable, 0, 1)
	cfg := s.cfg
	cfg.Target.AMQP = "amqp://guest:guest@" + s.source.AMQP
	refused(cfg, "are the same cluster")
	cfg = s.cfg
	cfg.Source, cfg.Target = s.target.remote("guest", "guest"), Endpoint{API: s.source.api}
	refused(cfg, "belongs to a migration between other clusters")
	cfg = s.cfg
	cfg.VHost = "missing"
	refused(cfg, "no virtual host")
	cfg = s.cfg
	cfg.Target.AMQP = "amqp://" + s.target.AMQP + "/renamed"
	refused(cfg, "--to-amqp must not name a virtual host")

	running, err := open(s.cfg.StateFile, false)
	check(t, err)
	refused(s.cfg, "another migration is running")
	check(t, running.close())
	check(t, os.WriteFile(s.cfg.StateFile, []byte("something else"), 0o600))
	refused(s.cfg, "cannot open the state file")
	if s.source.ready("q") != 1 {
		t.Error("a refused migration took a message")
	}
}

func TestListenerURI(t *testing.T) {
	listeners := []listener{{"other", "amqp", "::", 1}, {"n", "amqp", "::", 5672}, {"n", "amqp/ssl", "::", 5671}}
	for _, c := range []struct {
		api       string
		listeners []listener
		want      string // "" for an error
	}{
		{"http://rabbit:15672", listeners, "amqp://rabbit:5672"},
		{"https://[::1]:15671", listeners, "amqps://[::1]:5671"},
		{"http://rabbit:15672", listeners[2:], "amqps://rabbit:5671"},
		{"https://rabbit:15671", listeners[:2], ""},
	} {
		api, err := control.NewRemote(c.api, nil)
		check(t, err)
		b := broker{Endpoint: Endpoint{API: api}, overview: overview{Node: "n", Listeners: c.listeners}}
		if got, err := b.listenerURI(); got != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%s with %v: got %q and %v, want %q", c.api, c.listeners, got, err, c.want)
		}
	}
}
