package config

import (
	"slices"
	"strings"
	"testing"
)

const additionalArgs = "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS"

// withArgs loads and checks the settings of a machine with the given Erlang arguments.
func withArgs(t *testing.T, m machine, args string, flags ...string) *Settings {
	t.Helper()
	if m.environment == nil {
		m.environment = make(map[string]string)
	}
	m.environment[additionalArgs] = args
	s, err := m.load(append(flags, "--name=n")...)
	if err == nil {
		err = s.Check()
	}
	if err != nil {
		t.Fatalf("%s: %v", args, err)
	}
	s.Warnings = slices.DeleteFunc(s.Warnings, func(w string) bool { return strings.Contains(w, "file system") }) // depends on the machine
	return s
}

func textOf(s *Settings, key string) string {
	return s.table[slices.IndexFunc(s.table, func(row *Setting) bool { return row.reads(key) })].Value.String()
}

func TestErlangArgumentsApply(t *testing.T) {
	m := machine{files: map[string]string{"/my defs.json": "{}"}}
	for _, c := range [][3]string{
		{"-rabbitmq_stream advertised_host localhost", "stream.advertised_host", "localhost"},
		{"-rabbitmq_stream advertised_host 10.0.0.1", "stream.advertised_host", "10.0.0.1"},
		{`-rabbitmq_stream advertised_host "a.b" advertised_port 5553`, "stream.advertised_port", "5553"},
		{"+S 2:2 -rabbit consumer_timeout 36000000 +S2:2 -kernel net_ticktime 5 -noinput", "consumer_timeout", "36000000"},
		{"-rabbit ssl_options [{verify,verify_none},{depth,2}]", "ssl_options.depth", "2"},
		{"-kernel inet_dist_use_interface {127,0,0,1}", "distribution.listener.interface", "127.0.0.1"},
		{"-rabbit consumer_timeout undefined", "consumer_timeout", "infinity"},
		{`-rabbit loopback_users [<<"a.b">>, <<"guest">>, <<"none2">>]`, "loopback_users", "a.b,guest,none2"},
		{`-rabbit default_pass <<"a b">>`, "default_pass", "a b"},
		{`-rabbit default_user_tags [management]`, "default_user_tags.x", "management"},
		{`-rabbit default_permissions [<<"a">>,<<"b">>,<<"c">>]`, "default_permissions.write", "b"},
		{"-rabbit log_levels [{connection,error},{default,warning}]", "log.console.level", "warning"},
		{"-rabbit log '[{console,[{enabled,true},{level,debug}]}]'", "log.console.level", "debug"},
		{"-rabbit log [{categories,[{connection,[{level,error}]}]}]", "log.connection.level", "error"},
		{"-rabbit disk_free_limit 2147483648", "disk_free_limit.absolute", "2147483648"},
		{"-rabbit disk_free_limit {mem_relative,2}", "disk_free_limit.absolute", "2.0"},
		{"-rabbit vm_memory_high_watermark 0.4", "vm_memory_high_watermark.relative", "0.4"},
		{`-rabbit vm_memory_high_watermark {absolute,"1GiB"}`, "vm_memory_high_watermark.relative", "1GiB"},
		{`-rabbitmq_management path_prefix "/mq"`, "management.path_prefix", "/mq"},
		{`-rabbitmq_management load_definitions "/my defs.json"`, "load_definitions", "/my defs.json"},
	} {
		if s := withArgs(t, m, c[0]); textOf(s, c[1]) != c[2] || len(s.Warnings) > 0 {
			t.Errorf("%s: %s = %q, want %q; warnings: %q", c[0], c[1], textOf(s, c[1]), c[2], s.Warnings)
		}
	}
}

func TestErlangArgumentsNeverOpenRemoteLoginsSilently(t *testing.T) {
	s := withArgs(t, machine{}, "-rabbit loopback_users []")
	if textOf(s, "loopback_users") != "none" || len(s.Warnings) != 1 || !strings.Contains(s.Warnings[0], `"guest" log in from other hosts`) {
		t.Errorf("loopback_users = %q; warnings: %q", textOf(s, "loopback_users"), s.Warnings)
	}
}

func TestErlangArgumentsThatMayRestrictAccessStopTheNode(t *testing.T) {
	for args, want := range map[string]string{
		`-rabbit default_user <<"admin">> default_pass {encrypted,<<"hunter2">>} loopback_users []`: "rabbit.default_pass cannot be applied",
		`-rabbit default_pass <<"hunter2`:                 "rabbit.default_pass cannot be applied",
		`-rabbit default_pass my hunter2`:                 "does not have a value for each name",
		`-rabbit tcp_listeners [{"127.0.0.1",5672}`:       "rabbit.tcp_listeners cannot be applied",
		`-rabbitmq_management load_definitions "/absent"`: "/absent",
		`-rabbit load_definitions "/broken.json"`:         "/broken.json",
		"-config /etc/more":                               "config names a file",
		"-proto_dist inet_tls":                            "set cluster_cert",
	} {
		m := machine{map[string]string{additionalArgs: args}, map[string]string{"/broken.json": "{"}}
		_, err := m.check("--secret=0123456789abcdef", "--advertise=127.0.0.1")
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want an error with %q and no secret", args, err, want)
		}
	}
}

// The order of the Erlang arguments, advanced.config and rabbitmq.conf is that of RabbitMQ 4.2.5.
func TestPrecedenceOfErlangOptions(t *testing.T) {
	m := with("heartbeat = 1", "channel_max = 1", "consumer_timeout = 1", "connection_max = 1")
	m.files["/etc/rabbitmq/advanced.config"] = "%% comment\n[{kernel, [{a, #{}}]},\n {rabbit, [{consumer_timeout, undefined}, {channel_max, 2}]}].\n"
	m.environment = map[string]string{
		"RABBITMQ_SERVER_ERL_ARGS": "-rabbit channel_max 3 max_message_size 3", "RABBITMQ_SERVER_START_ARGS": "-rabbit max_message_size 5 cluster_name a",
		"RABBITMQ_DEFAULT_USER": "variable",
	}
	s := withArgs(t, m, "-rabbit max_message_size 4 default_user argument heartbeat 4", ServerFlags(strings.Fields("-rabbit cluster_name b --heartbeat 6"))...)
	for key, want := range map[string]string{
		"connection_max": "1", "consumer_timeout": "infinity", "channel_max": "3", "max_message_size": "5", "cluster_name": "b", "heartbeat": "6", "default_user": "variable",
	} {
		if got := textOf(s, key); got != want {
			t.Errorf("%s = %q, want %q", key, got, want)
		}
	}
}

// Earlier releases ignored the arguments, so one that cannot affect access must not keep a node from starting.
func TestUnusableErlangArgumentsOnlyWarn(t *testing.T) {
	m := with("heartbeat = 7")
	m.files["/broken.json"] = "{"
	for args, want := range map[string]string{
		"-rabbit heartbeat soon":           `rabbit.heartbeat is ignored: "soon" is not a valid duration`,
		"-rabbit heartbeat 70000":          "rabbit.heartbeat is ignored",
		"-rabbit frame_max 4096":           "rabbit.frame_max is ignored",
		"-rabbit heartbeat":                "it needs a name and a value",
		"-rabbit hipe_compile true":        "rabbit.hipe_compile has no effect",
		"-sname other":                     "use WARREN_NAME",
		"-ra wal_max_size_bytes 1":         "-ra has no effect",
		"-setcookie hunter2hunter2hunter2": "set WARREN_SECRET",
		"hunter2":                          "before the first flag",
	} {
		s := withArgs(t, m, args+" -rabbit channel_max 9")
		if len(s.Warnings) != 1 || !strings.Contains(s.Warnings[0], want) || strings.Contains(s.Warnings[0], "hunter2") {
			t.Errorf("%s: got %q, want one warning with %q and no secret", args, s.Warnings, want)
		}
		if c := s.Node; textOf(s, "heartbeat") != "7" || c.ChannelMax != 9 || c.Secret != "" || c.Listen != ":5672" {
			t.Errorf("%s: heartbeat %v, channel_max %d, secret %q, listener %s", args, c.Heartbeat, c.ChannelMax, c.Secret, c.Listen)
		}
	}
}

func TestSetcookieNeverChangesTheSecretOfAWorkingCluster(t *testing.T) {
	const cookie, other = "argument-0123456789", "another-0123456789"
	for _, c := range []struct{ line, file, want string }{
		{"seeds = a.example:7946", "", cookie},
		{"seeds = a.example:7946", other, other},
		{"seeds = a.example:7946\nsecret = " + other, "", other},
		{"seeds = 127.0.0.1:7946", "", ""},
		{"", "", ""},
	} {
		m := with(c.line)
		m.environment = map[string]string{additionalArgs: "-setcookie " + cookie}
		if c.file != "" {
			m.files["/var/lib/rabbitmq/.erlang.cookie"] = c.file
		}
		s, err := m.load()
		warned := strings.Contains(strings.Join(s.Warnings, "\n"), "-setcookie is ignored")
		if err != nil || s.Node.Secret != c.want || warned == (c.want == cookie) {
			t.Errorf("%+v: secret %q, %v, warnings %q", c, s.Node.Secret, err, s.Warnings)
		}
	}
}

func TestServerFlags(t *testing.T) {
	for line, want := range map[string]string{
		"-detached": "--detached",
		"--name n -noinput +S 2 -detached -rabbit heartbeat 5 --data d": "--erlang-arguments=-noinput +S 2 -rabbit heartbeat 5|--name|n|--detached|--data|d",
		"--default-pass -detached --lenient-config -detached":           "--default-pass|-detached|--lenient-config|--detached",
		"-data d -h": "-data|d|-h",
	} {
		if got := strings.Join(ServerFlags(strings.Fields(line)), "|"); got != want {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}

func FuzzErlangOptions(f *testing.F) {
	f.Add(`-rabbit log [{console, [{level,debug}]}] default_pass <<"a b">> +S 1`)
	f.Add(`[{rabbit, [{disk_free_limit, {mem_relative, 1.0}}]}].`)
	for _, c := range sameMeaning {
		f.Add("[" + c.terms + "].")
	}
	f.Fuzz(func(t *testing.T, text string) {
		for source, m := range map[string]machine{additionalArgs: {environment: map[string]string{additionalArgs: text}}, advancedPath: withAdvanced(text)} {
			s, err := m.load()
			for _, r := range s.refusals.found {
				if err == nil || !strings.HasPrefix(r.place, source) || r.name == "" || r.remedy == "" {
					t.Errorf("%q in %s: the refusal %q is incomplete or does not stop the node: %v", text, source, r, err)
				}
			}
		}
	})
}
