package config

import (
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/logs"
)

// machine is a fake environment and file system.
type machine struct{ environment, files map[string]string }

func (m machine) sources() conf.Sources {
	return conf.Sources{
		Read: func(file string) ([]byte, error) {
			text, ok := m.files[file]
			if !ok {
				return nil, &fs.PathError{Op: "open", Path: file, Err: fs.ErrNotExist}
			}
			return []byte(text), nil
		},
		Glob: func(pattern string) (found []string, err error) {
			before, after, star := strings.Cut(pattern, "*")
			for name := range m.files {
				if name == pattern || (star && strings.HasPrefix(name, before) && strings.HasSuffix(name, after)) {
					found = append(found, name)
				}
			}
			slices.Sort(found)
			return found, nil
		},
		Environment: func(name string) (string, bool) { v, ok := m.environment[name]; return v, ok },
	}
}

func (m machine) load(flags ...string) (*Settings, error) {
	s := New()
	f := pflag.NewFlagSet("", pflag.ContinueOnError)
	s.Flags(f)
	if err := f.Parse(flags); err != nil {
		return s, err
	}
	return s, s.Load(m.sources())
}

// with returns a machine whose rabbitmq.conf has the given lines.
func with(lines ...string) machine {
	return machine{files: map[string]string{"/etc/rabbitmq/rabbitmq.conf": strings.Join(lines, "\n")}}
}

func TestPrecedenceOfFlagsEnvironmentFilesAndDefaults(t *testing.T) {
	m := machine{
		environment: map[string]string{"WARREN_NAME": "variable", "WARREN_HEARTBEAT": "2", "RABBITMQ_NODENAME": "rabbit@old", "RABBITMQ_NODE_PORT": "3", "WARREN_LISTEN": ":1", "WARREN_SEEDS": "a:1, b:2,"},
		files:       map[string]string{"/etc/warren/warren.conf": "heartbeat = 3\nname = file\nframe_max = 8192\nlisteners.tcp.default = 4"},
	}
	s, err := m.load("--name", "flag")
	if err != nil {
		t.Fatal(err)
	}
	c := s.Node
	if c.Name != "flag" || c.Heartbeat != 2*time.Second || c.FrameMax != 8192 || c.Listen != ":1" || c.ClusterName != "warren" || c.DataDir != "data/flag" {
		t.Errorf("%+v", c)
	}
	if want := []string{"a:1", "b:2"}; !reflect.DeepEqual(c.Seeds, want) {
		t.Errorf("seeds %q, want %q", c.Seeds, want)
	}
}

func TestDefaultsAreASingleNodeOnLoopback(t *testing.T) {
	s, err := machine{}.load("--name", "n")
	if c := s.Node; err != nil || c.Expect != 1 || c.Listen != ":5672" || c.Gossip != "127.0.0.1:7946" || c.Peer != "127.0.0.1:7947" || len(s.Warnings) > 0 {
		t.Errorf("%+v, %v", c, err)
	}
	s, err = machine{}.load("--name", "n", "--secret", "0123456789abcdef")
	if err != nil || s.Node.Gossip != ":7946" || s.Node.Peer != ":7947" {
		t.Errorf("with a secret: %q, %q, %v", s.Node.Gossip, s.Node.Peer, err)
	}
}

func TestSecretsComeFromFiles(t *testing.T) {
	for name, m := range map[string]machine{
		"a variable":    {environment: map[string]string{"WARREN_SECRET_FILE": "/s"}},
		"a value":       {files: map[string]string{"/etc/warren/warren.conf": "secret = $(</s)"}},
		"a flag, which": {environment: map[string]string{"WARREN_SECRET": "another"}},
	} {
		if m.files == nil {
			m.files = map[string]string{}
		}
		m.files["/s"] = "0123456789abcdef\n"
		var flags []string
		if m.environment["WARREN_SECRET"] != "" {
			flags = []string{"--secret-file", "/s"}
		}
		if s, err := m.load(flags...); err != nil || s.Node.Secret != "0123456789abcdef" {
			t.Errorf("%s: %q, %v", name, s.Node.Secret, err)
		}
	}
	m := machine{environment: map[string]string{"WARREN_DEFAULT_USER_FILE": "/u", "WARREN_DEFAULT_PASS_FILE": "/p"}, files: map[string]string{"/u": "anna\n", "/p": "geheim\n"}}
	if s, err := m.load(); err != nil || s.Node.First.User != "anna" || s.Node.First.Password != "geheim" {
		t.Errorf("%+v, %v", s.Node.First, err)
	}
	m.environment["WARREN_DEFAULT_PASS"], m.environment["RABBITMQ_DEFAULT_USER"], m.environment["RABBITMQ_DEFAULT_USER_FILE"] = "", "", "/u"
	m.environment["WARREN_SECRET"], m.environment["WARREN_SECRET_FILE"] = "", ""
	delete(m.environment, "WARREN_DEFAULT_USER_FILE")
	if s, err := m.load(); err != nil || s.Node.First.User != "anna" || s.Node.First.Password != "geheim" {
		t.Errorf("with empty variables: %+v, %v", s.Node.First, err)
	}
	if _, err := (machine{}).load("--secret-file", "/nowhere"); !errors.Is(err, fs.ErrNotExist) {
		t.Error(err)
	}
}

func TestConfigErrorsIdentifyTheOffendingFileOrFlagOrVariable(t *testing.T) {
	const file = "/etc/rabbitmq/rabbitmq.conf"
	for _, c := range []struct {
		m     machine
		flags []string
		want  string
	}{
		{with("", "heart_beat = 1"), nil, file + ":2: unknown key heart_beat; did you mean heartbeat?"},
		{with("listener.tcp.1 = 5672"), nil, file + ":1: unknown key listener.tcp.1; did you mean listeners.tcp.*?"},
		{with("x = 1"), nil, file + ":1: unknown key x"},
		{with("", "cluster_formation.dns.hostname = all.local"), nil,
			file + ":2: cluster_formation.dns.hostname = all.local needs cluster_formation.target_cluster_size_hint; set it to the number of nodes that form the cluster, or each node will form its own cluster"},
		{with("cluster_formation.peer_discovery_backend = k8s"), []string{"--seeds", "all.local:7946"},
			file + ":1: cluster_formation.peer_discovery_backend = k8s needs cluster_formation.target_cluster_size_hint; set it to the number of nodes that form the cluster, or each node will form its own cluster"},
		{with("cluster_formation.peer_discovery_backend = k8s", "cluster_formation.target_cluster_size_hint = 3"), nil,
			file + ":1: cluster_formation.peer_discovery_backend = k8s needs seeds to find the other nodes; set seeds to an address such as rabbitmq-headless:7946"},
		{with("prometheus.path = /healthz"), nil, file + `:1: prometheus.path: "/healthz" is not a valid metrics path; use a path such as /metrics that is not under /healthz`},
		{with("prometheus.path = /a/{b}"), nil, file + `:1: prometheus.path: "/a/{b}" is not a valid metrics path; use a path such as /metrics that is not under /healthz`},
		{with("heartbeat = soon"), nil, file + `:1: heartbeat: "soon" is not a valid duration; use a value such as 30s, 10m or 7d`},
		{with("channel_max = 70000"), nil, file + `:1: channel_max: "70000" is too large; the maximum is 65535`},
		{with("auth_backends.1.authn = amqp"), nil, file + `:1: auth_backends.1.authn: unknown authentication backend "amqp"; use one of: internal, oauth2, http, ldap, cache`},
		{with("http_dispatch.auth_backends.1.authn = amqp"), nil, file + `:1: http_dispatch.auth_backends.1.authn: unknown authentication backend "amqp"; use one of: internal, oauth2, http, ldap, cache`},
		{with("auth_ldap.queries.vhost_access = {constant, maybe}"), nil, file + ":1: auth_ldap.queries.vhost_access: {constant, maybe} is not a valid LDAP query"},
		{with("auth_ldap.queries.tags = {constant, true}"), nil, file + ":1: auth_ldap.queries.tags: {constant, true} is not a list of tag queries such as [{administrator, {constant, false}}]"},
		{with("default_limits.vhosts.a.pattern = ("), nil, file + ":1: default_limits.vhosts.a.pattern: a: missing closing parenthesis at 1"},
		{with("management.sample_retention_policies.basic.day = 1"), nil, file + ":1: management.sample_retention_policies.basic.day: 86400:1 would keep 86401 samples per object, and the maximum is 1000; use a longer interval or a shorter period"},
		{with("management.sample_retention_policies.basic.week = 1"), nil, file + `:1: management.sample_retention_policies.basic.week: "week:1" is not a valid retention policy; give the retention period and the sampling interval as positive numbers of seconds`},
		{with("ssl_options.verify = maybe"), nil, file + `:1: ssl_options.verify: invalid value "maybe"; use one of: none, peer, require`},
		{with("listeners.ssl.default = 5671"), nil, "the TLS listener needs a certificate and a private key; set ssl_options.certfile and ssl_options.keyfile, or --tls-cert and --tls-key"},
		{with("credential_validator.validation_backend = rabbit_credential_validator_password_regexp", "credential_validator.regexp = ("), nil, "credential_validator.regexp: missing closing parenthesis at 1"},
		{with("auth_oauth2.resource_servers.a.verify_aud = maybe"), nil, `auth_oauth2.resource_servers.a.verify_aud: invalid value "maybe"; use one of: true, false`},
		{with("auth_oauth2.oauth_providers.p.signing_keys.k = /nokey.pem"), nil, "auth_oauth2.oauth_providers.p.signing_keys.k: /nokey.pem: open /nokey.pem: file does not exist"},
		{machine{}, []string{"--management-url", "rabbit.example.com"}, `invalid argument "rabbit.example.com" for "--management-url" flag: "rabbit.example.com" is not a valid URL; use the form https://rabbit.example.com/`},
		{with("auth_oauth2.signing_keys.k = /nokey.pem"), nil, "auth_oauth2.signing_keys.k: /nokey.pem: open /nokey.pem: file does not exist"},
		{machine{environment: map[string]string{"WARREN_EXPECT": "many"}}, nil, `WARREN_EXPECT: "many" is not a whole number of 0 or more`},
		{machine{environment: map[string]string{"RABBITMQ_NODE_PORT": "amqp"}}, nil, `RABBITMQ_NODE_PORT: listeners.tcp.default: ":amqp" is not a valid address; use host:port or a port number`},
		{machine{}, []string{"--config", "/nowhere"}, "/nowhere: no such file, or the directory contains no *.conf files"},
		{machine{environment: map[string]string{"RABBITMQ_CONFIG_FILE": "/x/rabbitmq.config"}}, nil,
			"RABBITMQ_CONFIG_FILE: /x/rabbitmq.config: no such file, or the directory contains no *.conf files"},
		{machine{}, []string{"--memory-watermark", "1.5"}, `invalid argument "1.5" for "--memory-watermark" flag: invalid limit: "1.5" must be a fraction between 0.0 and 1.0, or a size such as 2GB`},
	} {
		if _, err := c.m.load(c.flags...); err == nil || err.Error() != c.want {
			t.Errorf("%v\nwant %s", err, c.want)
		}
	}
}

func TestWhichFilesAreRead(t *testing.T) {
	both := map[string]string{
		"/etc/warren/conf.d/1.conf": "", "/etc/warren/conf.d/2.conf": "", "/etc/rabbitmq/rabbitmq.conf": "", "/etc/rabbitmq/conf.d/9.conf": "",
		"/my/rabbit.conf": "", "/my/more/a.conf": "", "/my/more/b.conf": "",
	}
	rabbitmq := map[string]string{"/etc/rabbitmq/rabbitmq.conf": "", "/etc/rabbitmq/conf.d/9.conf": ""}
	for _, c := range []struct {
		name  string
		m     machine
		flags []string
		want  []string
	}{
		{"none", machine{}, nil, nil},
		{"Warren's", machine{files: both}, nil, []string{"/etc/warren/conf.d/1.conf", "/etc/warren/conf.d/2.conf"}},
		{"RabbitMQ's without them", machine{files: rabbitmq}, nil, []string{"/etc/rabbitmq/rabbitmq.conf", "/etc/rabbitmq/conf.d/9.conf"}},
		{"none by order", machine{files: both}, []string{"--config", "none"}, nil},
		{"those that are named", machine{files: both}, []string{"--config", "/my/more,/my/rabbit.conf"}, []string{"/my/more/a.conf", "/my/more/b.conf", "/my/rabbit.conf"}},
		{"RabbitMQ's variable, without .conf", machine{map[string]string{"RABBITMQ_CONFIG_FILE": "/my/rabbit"}, both}, nil, []string{"/my/rabbit.conf", "/etc/rabbitmq/conf.d/9.conf"}},
		{"RabbitMQ's variables", machine{map[string]string{"RABBITMQ_CONFIG_FILE": "/my/rabbit.conf", "RABBITMQ_CONFIG_FILES": "/my/more"}, both}, nil,
			[]string{"/my/rabbit.conf", "/my/more/a.conf", "/my/more/b.conf"}},
	} {
		s, err := c.m.load(c.flags...)
		if err != nil || !slices.Equal(s.Files, c.want) {
			t.Errorf("%s: %q, %v; want %q", c.name, s.Files, err, c.want)
		}
	}
}

func TestIgnoredRabbitMQFilesCauseAWarning(t *testing.T) {
	const variables = ":1: DIST_PORT has no effect in Warren"
	const advanced = "[{rabbit, [{hipe_compile, true}]}]."
	m := machine{files: map[string]string{
		"/etc/rabbitmq/advanced.config": advanced, "/etc/rabbitmq/rabbitmq.config": "[].", "/etc/rabbitmq/rabbitmq-env.conf": "DIST_PORT=1",
		"/my/rabbit.conf": "", "/my/advanced.config": advanced, "/other/rabbit.conf": "", "/other/rabbitmq-env.conf": "DIST_PORT=1",
	}}
	const ignored = ":1: rabbit.hipe_compile has no effect in Warren"
	usual := []string{"/etc/rabbitmq/advanced.config" + ignored, "/etc/rabbitmq/rabbitmq-env.conf" + variables}
	for _, c := range []struct {
		there string
		flags []string
		want  []string
	}{
		{"/etc/rabbitmq/advanced.config", nil, usual}, // the warnings appear even without a rabbitmq.conf
		{"/etc/rabbitmq/conf.d/1.conf", nil, usual},
		{"/etc/rabbitmq/rabbitmq.conf", nil, usual},
		{"/my/more.conf", []string{"--config", "/my/rabbit.conf,/my/more.conf"}, []string{"/my/advanced.config" + ignored}},
		{"/other/rabbit.conf", []string{"--config", "/other"}, []string{"/other/rabbitmq-env.conf" + variables}},
		{"/other/rabbit.conf", []string{"--config", "none"}, nil},
		{"/etc/warren/warren.conf", nil, nil}, // /etc/rabbitmq is ignored if /etc/warren has a configuration file
	} {
		if _, exists := m.files[c.there]; !exists {
			m.files[c.there] = ""
		}
		if s, err := m.load(c.flags...); err != nil || !slices.Equal(s.Warnings, c.want) {
			t.Errorf("%s, %q: %q, %v; want %q", c.there, c.flags, s.Warnings, err, c.want)
		}
	}
}

func TestNoTwoSettingsShareAName(t *testing.T) {
	seen := make(map[string]bool)
	for _, row := range New().table {
		if row.Meaning == "" || (row.Flag != "" && seen[row.Flag]) || (seen[row.Key()] && row.Key() != row.Flag) {
			t.Errorf("%s, %s: %q", row.Flag, row.Key(), row.Meaning)
		}
		seen[row.Flag], seen[row.Key()] = true, true
	}
}

// testdata/rabbitmq.conf has the supported settings, and testdata/idle.conf has the ignored settings. When Warren starts or stops
// supporting a setting, move the setting to the other file.
func TestDocumentedRabbitMQSettingsAreAccepted(t *testing.T) {
	for file, counts := range map[string]bool{"testdata/rabbitmq.conf": true, "testdata/idle.conf": false} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := with(string(text), "cluster_formation.target_cluster_size_hint = 1").load(); err != nil {
			t.Errorf("%s: %v", file, err)
		}
		for line := range strings.Lines(string(text)) { // also test each line alone, because later lines override earlier ones
			s, err := with(line, "ssl_options.certfile = c", "ssl_options.keyfile = k", "cluster_formation.target_cluster_size_hint = 1", "default_policies.operator.limits.expires = 1").load()
			warned := slices.ContainsFunc(s.Warnings, func(w string) bool { return strings.HasPrefix(w, "/etc/rabbitmq/rabbitmq.conf:1: ") })
			if !strings.HasPrefix(line, "#") && (err != nil || warned == counts) {
				t.Errorf("%s: %s: %v, %q", file, strings.TrimSpace(line), err, s.Warnings)
			}
		}
	}
}

func TestRabbitMQVariablesKeepTheirMeaning(t *testing.T) {
	m := machine{
		environment: map[string]string{
			"RABBITMQ_NODENAME": "rabbit@pod-1.rabbit.ns", "RABBITMQ_DEFAULT_USER": "a", "RABBITMQ_DEFAULT_PASS_FILE": "/pass", "RABBITMQ_DEFAULT_VHOST": "v", "RABBITMQ_USERNAME": "bitnami", "RABBITMQ_PASSWORD": "bitnami",
			"RABBITMQ_ERLANG_COOKIE": "short", "RABBITMQ_LOG_BASE": "/log", "RABBITMQ_LOGS": "x.log", "RABBITMQ_LOG": "connection=error,debug,+json,channel,raft=debug", "RABBITMQ_NODE_IP_ADDRESS": "127.0.0.1",
		},
		files: map[string]string{"/pass": "b\n", "/etc/rabbitmq/rabbitmq.conf": "default_user = c\nlog.file.level = error\nlog.queue.level = none\nlog.channel.level = error"},
	}
	s, err := m.load()
	if err != nil {
		t.Fatal(err)
	}
	n := s.Node
	if n.Name != "rabbit@pod-1.rabbit.ns" || n.First.User != "a" || n.First.Password != "b" || n.First.VHost != "v" || n.Secret != "" || n.Listen != "127.0.0.1:5672" ||
		s.log.File.Name != "/log/x.log" || s.log.OnConsole != (logs.Output{Level: slog.LevelDebug, JSON: true}) ||
		!maps.Equal(s.log.Categories, map[string]slog.Level{"connection": slog.LevelError, "channel": slog.LevelInfo, "queue": logs.None}) {
		t.Errorf("%+v\n%+v", n, s.log)
	}
	if len(s.Warnings) != 2 || s.Warnings[0] != "RABBITMQ_LOG: raft=debug has no effect in Warren" || !strings.HasPrefix(s.Warnings[1], "RABBITMQ_ERLANG_COOKIE is too short") {
		t.Errorf("%q", s.Warnings)
	}
}

func TestNodeNameDefaultsToTheLocalHost(t *testing.T) {
	host, err := HostName()
	if err != nil {
		t.Fatal(err)
	}
	s, err := machine{environment: map[string]string{"RABBITMQ_NODENAME": "hare"}}.load()
	if err != nil || s.Node.Name != "hare@"+host {
		t.Errorf("%q, %v", s.Node.Name, err)
	}
}

func TestAutoAddressMeansAllInterfaces(t *testing.T) {
	s, err := machine{environment: map[string]string{"RABBITMQ_NODE_IP_ADDRESS": "auto"}}.load()
	if err != nil || s.Node.Listen != ":5672" {
		t.Errorf("%q, %v", s.Node.Listen, err)
	}
}

func TestVariablesWithoutEffectCauseAWarning(t *testing.T) {
	m := machine{environment: map[string]string{
		"RABBITMQ_ADVANCED_CONFIG_FILE": "/a.config", "RABBITMQ_MOTD_FILE": "/m", "RABBITMQ_MANAGEMENT_SSL_KEYFILE": "/k", "RABBITMQ_USE_LONGNAME": "",
		"RABBITMQ_DIST_PORT": "25672", "RABBITMQ_FEATURE_FLAGS": "f", "RABBITMQ_QUORUM_DIR": "/q",
		"RABBITMQ_SERVICE_HOST": "10.0.0.1", // Kubernetes injects this variable for a Service named rabbitmq
	}}
	s, err := m.load()
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"RABBITMQ_ADVANCED_CONFIG_FILE is ignored, because it names no file", "RABBITMQ_DIST_PORT has no effect in Warren",
		"RABBITMQ_FEATURE_FLAGS has no effect in Warren",
		"RABBITMQ_MOTD_FILE has no effect in Warren", "RABBITMQ_QUORUM_DIR has no effect in Warren",
		"RABBITMQ_MANAGEMENT_SSL_KEYFILE has no effect in Warren; use the management.ssl keys in the configuration file",
	}
	if !slices.Equal(s.Warnings, want) {
		t.Errorf("%q, want %q", s.Warnings, want)
	}
}

func TestDataDirectoryFollowsRabbitMQVariables(t *testing.T) {
	for _, c := range []struct {
		environment map[string]string
		want        string
	}{
		{nil, "data/n"},
		{map[string]string{"RABBITMQ_MNESIA_BASE": "/base"}, "/base/n"},
		{map[string]string{"RABBITMQ_MNESIA_BASE": "/base", "RABBITMQ_MNESIA_DIR": "/dir"}, "/dir"},
		{map[string]string{"RABBITMQ_MNESIA_BASE": "/base", "WARREN_DATA": "/own"}, "/own"},
	} {
		s, err := machine{environment: c.environment}.load("--name", "n")
		if err != nil || s.Node.DataDir != c.want {
			t.Errorf("%v: %q, %v; want %q", c.environment, s.Node.DataDir, err, c.want)
		}
	}
}

// Every other file overrides the defaults of the container image.
func TestConfigFilesOverrideContainerImageDefaults(t *testing.T) {
	m := machine{files: map[string]string{imageDefaults: "loopback_users.guest = false\nheartbeat = 10"}}
	if s, err := m.load(); err != nil || len(s.Node.LoopbackUsers) > 0 || s.Node.LoopbackUsers == nil || len(s.Files) > 0 {
		t.Errorf("%q of the files %q, %v", s.Node.LoopbackUsers, s.Files, err)
	}
	m.files["/etc/rabbitmq/rabbitmq.conf"] = "loopback_users.admin = true\nheartbeat = 20"
	if s, err := m.load(); err != nil || !slices.Equal(s.Node.LoopbackUsers, []string{"admin"}) || s.Node.Heartbeat != 20*time.Second {
		t.Errorf("%q, %v, %v", s.Node.LoopbackUsers, s.Node.Heartbeat, err)
	}
}

func TestUnusedVolumeCausesAWarning(t *testing.T) {
	for data, want := range map[string]int{"/var/lib/warren": 1, "/var/lib/rabbitmq/mnesia": 0, "/var/lib/rabbitmq": 0} {
		m := machine{files: map[string]string{"/proc/self/mountinfo": "36 35 98:0 /volume /var/lib/rabbitmq rw - ext4 /dev/root rw\n"}}
		if s, err := m.load("--data", data); err != nil || len(s.Warnings) != want {
			t.Errorf("%s: %q, %v", data, s.Warnings, err)
		}
	}
}
