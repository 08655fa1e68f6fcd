package rabbitmqadmin

import (
	"fmt"
	"strings"
	"testing"
)

func TestCommandLinesSelectTheirVersion(t *testing.T) {
	for want, lines := range map[bool][]string{
		false: {
			"", "help", "list queues", "-V v list queues name", "--qui list queues", "list queues --bogus", "show overview", "export definitions",
			"declare queue name=q", "declare queue name=q --bogus", "declare queue --help", "-u queues list users", "get queue=messages", "bogus",
		},
		true: {
			"queues list", "queues", "queues bogus", "--non-interactive list queues", "list queues --page=1", "--hostname h list queues", "-v list queues",
			"declare queue --name q", "declare user --password p --name u", "publish message -k q", "get messages -q q", "export definitions --stdout",
			"list feature_flags", "queues --vhost v list", "--use-tls -k users list", "declare bogus --name x",
		},
	} {
		for _, line := range lines {
			if _, got := needsVersion2(strings.Fields(line)); got != want {
				t.Errorf("%q: version 2 is %v, want %v", line, got, want)
			}
		}
	}
}

func TestVersion2OptionsComeFromTheCommandLineTheEnvironmentAndTheFile(t *testing.T) {
	const file = "\ufeff[default] # comment\r\nhostname = \"a\" # comment\r\nport = 1 # comment\r\npassword = \"%% \\\" #\"\r\nvirtual_host = 'v\\1'\r\n" +
		"[b]\ntls = true\nscheme = \"http\"\npath_prefix = \"/x/api\"\n"
	for _, c := range []struct{ config, variable, args, want string }{
		{"", "", "", "guest:guest@localhost:15672  false"},
		{"", "", "--use-tls", "guest:guest@localhost:15671  true"},
		{"", "", "-U https://a:b@h/api -u u", "u:b@h:15671  true"},
		{file, "", "", `guest:%% " #@a:1 v\1 false`},
		{file, "TARGET_HOST=e", "", "@e:1"},
		{file, "TARGET_HOST=e", "--hostname h", "@h:1"},
		{file, "NODE_ALIAS=b", "", "@localhost:15671/x  true"},
		{"[default]\nusername = u\npassword = 5%% #\nssl = True\nformat = tsv\nport = 2", "", "-H h", "u:5% #@h:2  true"},

		{"[default]\nhostnme = \"a\"", "", "", "line 2: "},
		{"[default]\npassword = \"a\\q\"", "", "", "line 2: the value of password is not a TOML string"},
		{"", "USE_TLS=maybe", "", "invalid value \"maybe\" for RABBITMQADMIN_USE_TLS"},
		{"", "TARGET_HOST=e", "-U http://h", "cannot be combined"},
		{"", "", "--table-style fancy", "unknown table style"},
	} {
		t.Run(c.want, func(t *testing.T) {
			home(t, c.config)
			if name, value, ok := strings.Cut(c.variable, "="); ok {
				t.Setenv(variablePrefix+name, value)
			}
			o, global, _, err := parseVersion2(findVersion2([]string{"queues", "list"}), strings.Fields(c.args+" queues list"))
			if err != nil {
				t.Fatal(err)
			}
			err = o.completeVersion2(global)
			got := fmt.Sprintf("%s:%s@%s:%s%s %s %v", o.username, o.password, o.host, o.port, o.pathPrefix, o.vhost, o.ssl)
			if err != nil {
				got = err.Error()
			}
			if !strings.Contains(got, c.want) {
				t.Error(got)
			}
		})
	}
}

func TestEveryVersion2CommandHasAnActionAndAUniqueName(t *testing.T) {
	seen := map[string]bool{}
	for _, c := range allVersion2() {
		if _, err := c.resolveAction(); err != nil {
			t.Errorf("%s: %v", c.names, err)
		}
		for name := range strings.SplitSeq(c.names, ", ") {
			if _, _, _, err := parseVersion2(&c, strings.Fields(name)); err != nil || seen[name] {
				t.Errorf("%s is invalid or repeated: %v", name, err)
			}
			seen[name] = true
		}
	}
}
