package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const envFilePath = "/etc/rabbitmq/rabbitmq-env.conf"

// withEnvFile returns a machine with a rabbitmq-env.conf, a rabbitmq.conf unless it is empty, and space-separated variables.
func withEnvFile(text, conf, variables string) machine {
	m := machine{files: map[string]string{envFilePath: text}, environment: make(map[string]string)}
	if conf != "" {
		m.files["/etc/rabbitmq/rabbitmq.conf"] = conf
	}
	for pair := range strings.FieldsSeq(variables) {
		name, value, _ := strings.Cut(pair, "=")
		m.environment[name] = value
	}
	return m
}

func warnings(s *Settings) string { return strings.Join(s.Warnings, "\n") }

// storeNode creates the data directory of a node that has run before.
func storeNode(t *testing.T, dir, name string) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "node.json"), []byte(`{"name": "`+name+`"}`), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestEnvFileSetsVariables(t *testing.T) {
	for _, c := range []struct{ text, conf, variables, listen, warning string }{
		{"NODE_PORT=5673", "", "", ":5673", ""},
		{"\ufeff# ports\r\nexport RABBITMQ_NODE_PORT=5673\r\nNODE_PORT=1\r\n", "", "", ":5673", ""},
		{"P=56\nNODE_PORT=${P}73\nNODE_IP_ADDRESS=$IP", "", "IP=127.0.0.1", "127.0.0.1:5673", ""},
		{"NODE_PORT=5673", "", "RABBITMQ_NODE_PORT=5674", ":5674", ""},
		{"NODE_PORT=5673", "", "RABBITMQ_NODE_PORT=", ":5673", ""},
		{"NODE_PORT=5673", "", "WARREN_CONFIG=none", ":5672", ""},
		{"NODE_PORT=5673", "", "RABBITMQ_CONF_ENV_FILE=/other", ":5675", ""},
		{"NODE_PORT=5673", "", "RABBITMQ_CONF_ENV_FILE=/missing", ":5672", "/missing"},
		{"NODE_PORT=5673", "listeners.tcp.default = 5000", "", ":5673", ""},
		{"NODE_PORT=5673", "listeners.tcp.default = 127.0.0.1:5000", "", "127.0.0.1:5000", ":1: NODE_PORT is ignored"},
		{"NODE_PORT=5673", "", "RABBITMQ_NODE_IP_ADDRESS=127.0.0.1", "127.0.0.1:5673", ""},
		{"\nDIST_PORT=25673", "", "", ":5672", envFilePath + ":2: DIST_PORT has no effect"},
		{". /etc/profile\nNODE_PORT=5673", "", "", ":5673", envFilePath + ":1: "},
		{"CONFIG_FILE=/my/rabbit", "", "", ":5676", ""},
		{"CONFIG_FILE=/etc/rabbitmq/rabbitmq", "listeners.tcp.default = 5000", "", ":5000", ""},
		{"CONFIG_FILE=/my/rabbit", "listeners.tcp.default = 5000", "", ":5000", ":1: CONFIG_FILE is ignored"},
		{"CONFIG_FILE=/missing", "", "", ":5672", ":1: CONFIG_FILE is ignored"},
	} {
		m := withEnvFile(c.text, c.conf, c.variables)
		m.files["/other"], m.files["/my/rabbit.conf"] = "NODE_PORT=5675", "listeners.tcp.default = 5676"
		if s, err := m.load(); err != nil || s.Node.Listen != c.listen || !mentions(warnings(s), c.warning) {
			t.Errorf("%+v: listens on %q, %q, %v", c, s.Node.Listen, s.Warnings, err)
		}
	}
}

func TestExistingNodeKeepsItsNameAndData(t *testing.T) {
	host, err := HostName()
	if err != nil {
		t.Fatal(err)
	}
	const moved, cookie = "NODENAME=r@new\nMNESIA_BASE=base", "ERLANG_COOKIE=0123456789abcdef\n"
	usual := "data/" + host
	for title, c := range map[string]struct {
		text, conf, variables string
		stored                map[string]string // node names by directory
		name, dir, problem    string
	}{
		"new node":            {text: moved, name: "r@new", dir: "base/r@new"},
		"its restart":         {text: moved, stored: map[string]string{"base/r@new": "r@new"}, name: "r@new", dir: "base/r@new"},
		"restart in an image": {text: "NODENAME=r@new", conf: "default_data = v", stored: map[string]string{"v": "r@new"}, name: "r@new", dir: "v"},
		"upgrade":             {text: moved, stored: map[string]string{usual: host}, name: host, dir: usual, problem: "is not applied"},
		"upgrade in an image": {text: moved, conf: "default_data = v", stored: map[string]string{"v": host}, name: host, dir: "v", problem: "is not applied"},
		"upgrade with keys":   {text: moved + "\nMNESIA_DIR=d", conf: "name = n\ndata = own", stored: map[string]string{"own": "n"}, name: "n", dir: "own", problem: "is not applied"},
		"RabbitMQ's data":     {text: "MNESIA_DIR=rabbit", stored: map[string]string{usual: host}, name: host, dir: usual, problem: "is not applied"},
		"another file":        {text: "CONFIG_FILE=/my.conf", stored: map[string]string{usual: host}, name: host, dir: usual, problem: "is not applied"},
		"Bitnami":             {variables: "RABBITMQ_NODE_NAME=r@new", stored: map[string]string{usual: host}, name: host, dir: usual, problem: "RABBITMQ_NODE_NAME is not applied"},
		"cookie":              {text: cookie + moved, stored: map[string]string{usual: host}, name: host, dir: usual, problem: ":1: ERLANG_COOKIE has no effect"},
		"two directories":     {text: moved, stored: map[string]string{usual: host, "base/r@new": "r@new"}, name: "r@new", dir: "base/r@new", problem: "more than one directory"},
	} {
		t.Run(title, func(t *testing.T) {
			t.Chdir(t.TempDir())
			if err := os.MkdirAll("rabbit/msg_stores", 0o700); err != nil {
				t.Fatal(err)
			}
			for dir, name := range c.stored {
				storeNode(t, dir, name)
			}
			m := withEnvFile(c.text, c.conf, c.variables)
			m.files["/my.conf"] = "name = other\ndata = other"
			s, err := m.load()
			problems := warnings(s)
			if err != nil {
				problems = err.Error()
			}
			if n := s.Node; n.Name != c.name || n.DataDir != c.dir || n.Secret != "" || !mentions(problems, c.problem) || (err != nil) != (len(c.stored) > 1) {
				t.Errorf("node %q in %q, %q, %v", n.Name, n.DataDir, s.Warnings, err)
			}
			if dir := OfLocalServer(m.sources()).Node.DataDir; dir != c.dir {
				t.Errorf("the tools look in %q", dir)
			}
		})
	}
}

// Only guest is restricted to loopback, so another user with the default password would be open to everyone.
func TestEnvFileDoesNotSetAUserWithoutItsPassword(t *testing.T) {
	for _, c := range []struct{ text, variables, user string }{
		{"DEFAULT_USER=admin\nDEFAULT_PASS=$(cat /secret)", "", "guest"},
		{"RABBITMQ_USERNAME=admin\nexport RABBITMQ_PASSWORD=`cat /secret`", "", "guest"},
		{"DEFAULT_USER=admin\n. /secrets\nDEFAULT_PASS=$SECRET", "", "guest"},
		{"DEFAULT_USER=admin\n. /secrets", "", "guest"},
		{"DEFAULT_USER=admin\n. /secrets\nDEFAULT_PASS=p", "", "admin"},
		{"DEFAULT_USER=admin\nDEFAULT_PASS=$(cat /secret)", "WARREN_DEFAULT_PASS=p", "admin"},
	} {
		s, err := withEnvFile(c.text, "", c.variables).load()
		if err != nil || s.Node.First.User != c.user || mentions(warnings(s), "password may be") != (c.user == "guest") {
			t.Errorf("%+v: user %q, %q, %v", c, s.Node.First.User, s.Warnings, err)
		}
	}
}

// A secret can come from a pipe, which yields its content only once.
func TestEnvFileDoesNotRepeatReads(t *testing.T) {
	from := withEnvFile("NODE_PORT=5673", "", "WARREN_DEFAULT_PASS_FILE=/dev/stdin").sources()
	read, pipe := from.Read, "password"
	from.Read = func(file string) (text []byte, err error) {
		if file != "/dev/stdin" {
			return read(file)
		}
		text, pipe = []byte(pipe), ""
		return text, nil
	}
	if s := New(); s.Load(from) != nil || s.Node.First.Password != "password" || s.Node.Listen != ":5673" {
		t.Errorf("password %q, listener %q", s.Node.First.Password, s.Node.Listen)
	}
}

// The file may name the node and its data directory, so without it the node could start empty beside its data.
func TestUnreadableEnvFileStopsANodeWithoutData(t *testing.T) {
	dir := t.TempDir()
	load := func() (*Settings, error) {
		from := withEnvFile("", "", "WARREN_DATA="+dir).sources()
		read := from.Read
		from.Read = func(file string) ([]byte, error) {
			if file == envFilePath {
				return nil, os.ErrPermission
			}
			return read(file)
		}
		s := New()
		return s, s.Load(from)
	}
	if _, err := load(); err == nil || !strings.Contains(err.Error(), "could start empty") {
		t.Errorf("without data: got %v", err)
	}
	storeNode(t, dir, "a")
	if s, err := load(); err != nil || !strings.Contains(warnings(s), "cannot read rabbitmq-env.conf") {
		t.Errorf("with data: got %v and the warnings %q", err, warnings(s))
	}
}
