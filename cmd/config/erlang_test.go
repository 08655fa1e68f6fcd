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
	s = withArgs(t, machine{}, `-rabbit default_user <<"admin">> default_pass {encrypted,<<"x">>} loopback_users []`)
	if user, local := textOf(s, "default_user"), textOf(s, "loopback_users"); user != "guest" || local != "guest" || len(s.Warnings) != 3 {
		t.Errorf("with an unreadable password: default_user = %q, loopback_users = %q; warnings: %q", user, local, s.Warnings)
	}
}

func TestVerifyPeerInErlangOptionsIsNotIgnored(t *testing.T) {
	m := machine{environment: map[string]string{additionalArgs: "-rabbit ssl_options [{verify,verify_peer}]"}}
	for flag, refused := range map[string]bool{"--tls-listen=:5671": true, "--heartbeat=30": false} {
		s, err := m.load(flag, "--tls-cert=/cert", "--tls-key=/key")
		if err != nil {
			t.Fatal(err)
		}
		if err := s.checkSecurity(); (err != nil) != refused {
			t.Errorf("%s: %v", flag, err)
		}
	}
}

func TestEveryPlainErlangOptionHasASetting(t *testing.T) {
	rows := New().table
	for app, names := range plainOptions {
		for name := range strings.FieldsSeq(names) {
			if !rows.reads(keyPrefixes[app] + name) {
				t.Errorf("no setting reads %s %s", app, name)
			}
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

// Earlier releases ignored the arguments, so no argument may keep a node from starting.
func TestUnusableErlangArgumentsOnlyWarn(t *testing.T) {
	m := with("heartbeat = 7")
	m.files["/broken.json"] = "{"
	for args, want := range map[string]string{
		"-rabbit heartbeat soon":                          `rabbit heartbeat: "soon" is not a valid duration`,
		"-rabbit heartbeat 70000":                         "rabbit heartbeat is ignored",
		"-rabbit frame_max 4096":                          "rabbit frame_max is ignored",
		"-rabbit heartbeat":                               "it needs a name and a value",
		`-rabbit default_pass <<"hunter2`:                 "set default_pass in",
		`-rabbit default_pass {encrypted,<<"hunter2">>}`:  "set default_pass in",
		"-rabbit tcp_listeners [5673]":                    "rabbit tcp_listeners is ignored; set listeners.tcp.* in",
		"-rabbitmq_management listener [{port,1}]":        "set management.tcp.* in",
		`-rabbit ssl_options [{password,"hunter2"}]`:      "set ssl_options.* in",
		"-rabbit cluster_nodes {[a@b],disc}":              "set cluster_formation.classic_config.nodes.* in",
		"-rabbit hipe_compile true":                       "rabbit hipe_compile has no effect",
		`-rabbit log [{file,[{file,"/hunter2/a"}]}]`:      "log.file.file",
		`-rabbitmq_management load_definitions "/absent"`: "there is no file",
		`-rabbit load_definitions "/broken.json"`:         "starts without importing",
		"-sname other":                                    "use WARREN_NAME",
		"-ra wal_max_size_bytes 1":                        "-ra has no effect",
		"-setcookie hunter2hunter2hunter2":                "set WARREN_SECRET",
		"hunter2":                                         "before the first flag",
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

func TestInvalidAdvancedConfigIsIgnoredAsAWhole(t *testing.T) {
	for text, want := range map[string]string{
		"[{rabbit, [{heartbeat, 5},\n {default_pass, Hunter2}]}].": "line 2 has invalid",
		"[{rabbit, [{heartbeat, 5}]}, other].":                     "must have the form",
	} {
		m := machine{map[string]string{"RABBITMQ_ADVANCED_CONFIG_FILE": "/more"}, map[string]string{"/more.config": text}}
		s := withArgs(t, m, "")
		if all := strings.Join(s.Warnings, "\n"); !strings.Contains(all, want) || strings.Contains(all, "Hunter2") || s.isSet("heartbeat") {
			t.Errorf("%s: heartbeat %v, warnings %q", text, s.Node.Heartbeat, all)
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
	f.Fuzz(func(t *testing.T, text string) {
		m := machine{map[string]string{additionalArgs: text}, map[string]string{"/etc/rabbitmq/advanced.config": text}}
		if _, err := m.load(); err != nil {
			t.Errorf("%q keeps the node from starting: %v", text, err)
		}
	})
}
