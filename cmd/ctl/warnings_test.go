//go:build system

package ctl

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/test/live"
)

func TestRabbitMQsToolsSendWarningsToTheLogAndDoctor(t *testing.T) {
	t.Parallel()
	started := live.Start(t, node.Config{}, "n1")[0]
	n := realNode{started.Dir, started.AMQP}
	remote := " --url http://guest:guest@" + started.HTTP
	host, port, _ := strings.Cut(started.HTTP, ":")
	for line, want := range map[string]string{
		`rabbitmqctl set_policy lazy ^lazy {"queue-mode":"lazy"}`:                         "queue-mode",
		`rabbitmqctl set_user_tags guest administrator admin` + remote:                    `admin`,
		`rabbitmqctl export_definitions - --vhost /`:                                      "--vhost does not limit export_definitions",
		`rabbitmq-plugins enable rabbitmq_top`:                                            "rabbitmq_top is not available",
		`rabbitmq-plugins disable rabbitmq_random_exchange`:                               "listed as disabled: rabbitmq_random_exchange",
		`rabbitmqadmin publish routing_key=none payload=a properties={"delivery-mode":2}`: "did you mean",
	} {
		words := strings.Fields(line)
		switch {
		case words[0] == "rabbitmqadmin":
			words = append(words, "-H", host, "-P", port)
		case !strings.Contains(line, "--url"):
			words = append(words, "--data", n.dir)
		}
		before := run(t, n.dir, "doctor").out
		if r := runAs(t, words[0], words[1:]...); r.code != 0 || r.err != "" {
			t.Errorf("%s: %+v", line, r)
		}
		n.until(t, want, "log_tail", "-N", "1000")
		if after := run(t, n.dir, "doctor").out; strings.Count(after, want) <= strings.Count(before, want) {
			t.Errorf("%s: doctor has no new %q: %s", line, want, after)
		}
	}
	log := n.do(t, "log_tail", "-N", "1000")
	if count := strings.Count(log, setting.OneStorageEngine); count != 1 {
		t.Errorf("the warning about queue-mode is logged %d times: %s", count, log)
	}
	if r := run(t, n.dir, "set_policy", "lazy", "^lazy", `{"queue-mode":"lazy"}`); !strings.Contains(r.err, "Warning: ") {
		t.Errorf("warrenctl printed no warning: %+v", r)
	}

	// The warnings can name objects in any virtual host.
	n.do(t, "add_user", "tenant", "p")
	n.do(t, "set_user_tags", "tenant", "management")
	n.do(t, "set_permissions", "tenant", ".*", ".*", ".*")
	r := runAs(t, "warrenctl", "doctor", "--url", "http://tenant:p@"+started.HTTP)
	if r.out == "" || strings.Contains(r.out, "queue-mode") {
		t.Errorf("doctor for a tenant: %+v", r)
	}
}

func TestWarningsReachStandardErrorIfTheNodeCannotTakeThem(t *testing.T) {
	for name, answers := range map[string]map[string]string{
		"older node":     {"POST /api/warren/warnings": `404 {"error":"Object Not Found","reason":"Not Found"}`},
		"failed command": {"PUT /api/policies/%2F/p": `400 {"reason":"invalid"}`},
	} {
		dir := (&fake{answers: answers}).serve(t)
		if r := runAs(t, "rabbitmqctl", "--data", dir, "set_policy", "p", "", "{}"); !strings.Contains(r.err, "Warning: an empty policy pattern") {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

func TestPluginsInTheConfigurationOfARunningNodeAreExplicit(t *testing.T) {
	t.Parallel()
	n := startNodesWith(t, node.Config{Settings: []control.Setting{{Key: "enabled_plugins", Value: "rabbitmq_management,rabbitmq_top"}}}, "n1")[0]
	if got := n.do(t, "plugins", "list", "-E", "-m"); got != "rabbitmq_management\nrabbitmq_top\n" {
		t.Errorf("at first: %q", got)
	}
	n.do(t, "plugins", "disable", "rabbitmq_top")
	if got := n.do(t, "plugins", "list", "-E", "-m"); got != "rabbitmq_management\n" {
		t.Errorf("after disabling: %q", got)
	}
}
