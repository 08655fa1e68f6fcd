package config

import (
	"strings"
	"testing"
)

func TestBitnamiVariables(t *testing.T) {
	const (
		tls  = "SSL_CERT_FILE=/c SSL_KEY_FILE=/k "
		long = "ERL_COOKIE=0123456789abcdef "
		join = "NODE_NAME=rabbit@b CLUSTER_NODE_NAME=rabbit@a "
	)
	for _, c := range []struct{ variables, conf, flag, want, warning string }{
		{"NODE_PORT_NUMBER=5673", "", "listen", "5673", ""},
		{"NODE_PORT_NUMBER=5673", "listeners.tcp = none", "listen", "none", "RABBITMQ_NODE_PORT_NUMBER is ignored"},
		{"MANAGEMENT_BIND_IP=127.0.0.1", "", "management", "127.0.0.1:15672", ""},
		{"MANAGER_PORT_NUMBER=8080 MANAGEMENT_BIND_IP=::1", "", "management", "[::1]:8080", ""},
		{"MANAGEMENT_PORT_NUMBER=8080", "management.tcp.ip = 127.0.0.1", "management", "127.0.0.1:15672", "is ignored"},
		{"PLUGINS=rabbitmq_management;rabbitmq_stomp", "", "enabled-plugins", "rabbitmq_management;rabbitmq_stomp", ""},
		{"PLUGINS=other", "", "enabled-plugins", "other", "plugin other is unknown"},
		{"LOAD_DEFINITIONS=yes", "", "definitions", "/app/load_definition.json", ""},
		{"LOAD_DEFINITIONS=True DEFINITIONS_FILE=/d.json", "", "definitions", "/d.json", ""},
		{"LOAD_DEFINITIONS=no DEFINITIONS_FILE=/d.json", "", "definitions", "", ""},
		{"VM_MEMORY_HIGH_WATERMARK=50%", "", "memory-watermark", "0.5", ""},
		{"VM_MEMORY_HIGH_WATERMARK=1GiB", "", "memory-watermark", "1GiB", ""},
		{"DISK_FREE_RELATIVE_LIMIT=2", "", "disk-free-limit", "2.0", ""},
		{"DISK_FREE_RELATIVE_LIMIT=2 DISK_FREE_ABSOLUTE_LIMIT=1GB", "", "disk-free-limit", "1GB", "RELATIVE_LIMIT is ignored"},
		{tls, "", "tls-listen", ":5671", ""},
		{"SSL_CERTFILE=/c SSL_KEYFILE=/k NODE_SSL_PORT_NUMBER=5000", "", "tls-listen", ":5000", ""},
		{"NODE_SSL_PORT_NUMBER=5000", "", "tls-listen", "", "has no effect"},
		{tls + "SSL_CACERT_FILE=/ca SSL_VERIFY=verify_peer", "", "tls-ca", "/ca", ""},
		{"USERNAME=u MANAGEMENT_ALLOW_WEB_ACCESS=false", "", "loopback-users", "guest,u", ""},
		{"USERNAME=u MANAGEMENT_ALLOW_WEB_ACCESS=true", "", "loopback-users", "guest", ""},
		{"MANAGEMENT_ALLOW_WEB_ACCESS=true", "", "loopback-users", "guest", "is ignored"},
		{"SECURE_PASSWORD=yes", "", "listen", ":5672", "not needed"},
		{join + long, "", "seeds", "a:7946", ""},
		{join + "ERL_COOKIE_FILE=/cookie", "", "seeds", "a:7946", ""},
		{"NODE_NAME=rabbit@a ERL_COOKIE=short", "", "seeds", "", "too short"},
		{"NODE_NAME=rabbit@a CLUSTER_NODE_NAME=rabbit@a", "", "seeds", "", ""},
		{long, "", "seeds", "", "RABBITMQ_ERL_COOKIE has no effect"},
	} {
		m := withEnvFile("", c.conf, "RABBITMQ_"+strings.Join(strings.Fields(c.variables), " RABBITMQ_"))
		m.files["/cookie"] = "0123456789abcdef\n"
		from := m.sources()
		from.Variables = func() (list []string) {
			for name := range m.environment {
				list = append(list, name+"=")
			}
			return list
		}
		s := New()
		s.hasNetwork = func() bool { return true }
		err := s.Load(from)
		if got := s.row(c.flag).Value.String(); err != nil || got != c.want || !mentions(warnings(s), c.warning) {
			t.Errorf("%+v: got %q, %q, %v", c, got, s.Warnings, err)
		}
		if joins := len(s.Node.Seeds) > 0; joins != (s.Node.Secret != "") || joins != (s.Node.Expect == 0) {
			t.Errorf("%s: seeds %q, secret %q, expect %d", c.variables, s.Node.Seeds, s.Node.Secret, s.Node.Expect)
		}
	}
	for _, name := range []string{"NODE_PORT_NUMBER", "LOAD_DEFINITIONS", "VM_MEMORY_HIGH_WATERMARK", "MANAGEMENT_ALLOW_WEB_ACCESS"} {
		if _, err := withEnvFile("", "", "RABBITMQ_"+name+"=x%").load(); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("invalid %s: %v", name, err)
		}
	}
}

func TestANodeThatCannotJoinDoesNotFormItsOwnCluster(t *testing.T) {
	const join, named, long = "RABBITMQ_CLUSTER_NODE_NAME=rabbit@a ", "RABBITMQ_NODE_NAME=rabbit@b ", "RABBITMQ_ERL_COOKIE=0123456789abcdef "
	for _, c := range []struct {
		variables, problem string
		hasData, fails     bool
	}{
		{named + "RABBITMQ_ERL_COOKIE=s3cr3tc00ki3", "at least 16 bytes", false, true}, // Bitnami's example
		{named, "RABBITMQ_ERL_COOKIE", false, true},
		{long, "set WARREN_SEEDS", false, true},
		{named, "RABBITMQ_CLUSTER_NODE_NAME is ignored", true, false},
		{long, "RABBITMQ_CLUSTER_NODE_NAME is ignored", true, false},
		{named + "WARREN_EXPECT=1", "RABBITMQ_CLUSTER_NODE_NAME is ignored", false, false},
		{"WARREN_SEEDS=127.0.0.1:7946", "RABBITMQ_CLUSTER_NODE_NAME is ignored", false, false},
	} {
		dir := t.TempDir()
		if c.hasData {
			storeNode(t, dir, "rabbit@b")
		}
		s, err := withEnvFile("", "", join+c.variables).load("--data", dir)
		problems := warnings(s)
		if err != nil {
			problems = err.Error()
		}
		if (err != nil) != c.fails || !mentions(problems, c.problem) {
			t.Errorf("%+v: %q, %v", c, s.Warnings, err)
		}
	}
}

func TestTheFirstNodeDoesNotWaitForItself(t *testing.T) {
	s, err := withEnvFile("", "", "RABBITMQ_NODE_NAME=r@a RABBITMQ_CLUSTER_NODE_NAME=r@a WARREN_SECRET=0123456789abcdef").load()
	if err != nil || s.Node.Expect != 1 {
		t.Errorf("expects %d nodes, %v", s.Node.Expect, err)
	}
}

func TestBitnamiVolumeCausesAWarning(t *testing.T) {
	m := machine{files: map[string]string{"/proc/self/mountinfo": "36 35 98:0 /volume /bitnami/rabbitmq/mnesia rw - ext4 /dev/root rw\n"}}
	for data, want := range map[string]string{"/var/lib/warren": "is not used", "/bitnami/rabbitmq/mnesia/warren": ""} {
		if s, err := m.load("--data", data); err != nil || !mentions(warnings(s), want) {
			t.Errorf("%s: %q, %v", data, s.Warnings, err)
		}
	}
}
