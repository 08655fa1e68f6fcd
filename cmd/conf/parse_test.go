package conf

import (
	"errors"
	"reflect"
	"strings"
	"testing"
)

func TestSettingsAreRead(t *testing.T) {
	for _, c := range []struct{ name, text, key, value string }{
		{"a setting", "heartbeat = 60", "heartbeat", "60"},
		{"without blanks", "heartbeat=60", "heartbeat", "60"},
		{"with a comment behind", "heartbeat = 60 # seconds", "heartbeat", "60"},
		{"from Windows", "\ufeffheartbeat = 60\r\n", "heartbeat", "60"},
		{"a value with blanks", "motd_file =  a b ", "motd_file", "a b"},
		{"a value with =", "default_pass = a=b=", "default_pass", "a=b="},
		{"a quoted value with #", "default_pass = 'efd3!53a9@92#a08'", "default_pass", "efd3!53a9@92#a08"},
		{"a quoted value with a comment", "default_pass = 'x' # y", "default_pass", "x"},
		{"an empty value", "default_pass = ''", "default_pass", ""},
		{"a quote within", "product.name = it's", "product.name", "it's"},
		{"lines", "motd = '''\nfirst\n # 2nd\n'''", "motd", "first\n # 2nd"},
		{"lines that end in CRLF", "motd = '''\r\nfirst\r\n2nd\r\n'''\r\n", "motd", "first\n2nd"},
		{"a value before a CR", "heartbeat = 30\r#\r", "heartbeat", "30"},
		{"no-break spaces", "heartbeat\u00a0=\u00a030\u00a0", "heartbeat", "30"},
		{"a dot in a word", `loopback_users.a\.b = true`, `loopback_users.a\.b`, "true"},
		{"a key that begins like an include", "include = 1", "include", "1"},
	} {
		got, err := Parse("f", []byte(c.text))
		if want := []Setting{{Key: c.key, Value: c.value, File: "f", Line: 1}}; err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: Parse(%q) = %+v, %v; want %+v", c.name, c.text, got, err, want)
		}
	}
}

func TestACommentEndsAtACarriageReturn(t *testing.T) {
	got, err := Parse("f", []byte("# a comment\rheartbeat = 30\r"))
	if want := []Setting{{Key: "heartbeat", Value: "30", File: "f", Line: 2}}; err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

func TestInvalidLinesAreReported(t *testing.T) {
	for text, want := range map[string]string{
		"\n\nheartbeat":        `f:3: "heartbeat" is not a valid setting; use the form key = value`,
		"a = 1\nb =":           "f:2: b has no value; use '' for an empty value",
		"a = # 1":              "f:1: a has no value; use '' for an empty value",
		"a..b = 1":             `f:1: "a..b" is not a valid key; use letters, digits, - and _, with dots between words`,
		"a b = 1":              `f:1: "a b" is not a valid key; use letters, digits, - and _, with dots between words`,
		"a = 'x\nb = 2":        "f:1: a has a single quote that is not closed",
		"a = 'x'y":             "f:1: a has extra text after the closing quote",
		"a = '''x\n\nb = 2":    "f:1: a has an opening triple quote that is never closed",
		"a = '''x\ny'''\nb":    `f:3: "b" is not a valid setting; use the form key = value`,
		"include":              "f:1: include takes exactly one file name or pattern",
		"# \xff\na = \xff\n":   "f:2: the line is not valid UTF-8",
		"[{rabbit, []}].":      `f:1: "[{rabbit, []}]." is not a valid setting; use the form key = value`,
		"a = 1\nb\nc = 3\nd\n": "f:2: \"b\" is not a valid setting; use the form key = value\nf:4: \"d\" is not a valid setting; use the form key = value",
	} {
		_, err := Parse("f", []byte(text))
		if err == nil || err.Error() != want {
			t.Errorf("Parse(%q): %v\nwant %s", text, err, want)
		}
	}
}

// disk is a fake file system and environment.
type disk struct{ files, environment map[string]string }

func (d disk) sources() Sources {
	return Sources{
		Read: func(file string) ([]byte, error) {
			text, ok := d.files[file]
			if !ok {
				return nil, errors.New("no " + file)
			}
			return []byte(text), nil
		},
		Glob: func(pattern string) ([]string, error) {
			if pattern == "/etc/conf.d/*.conf" {
				return []string{"/etc/conf.d/10.conf", "/etc/conf.d/20.conf"}, nil
			}
			return nil, nil
		},
		Environment: func(name string) (string, bool) { v, ok := d.environment[name]; return v, ok },
	}
}

func TestLaterFilesWin(t *testing.T) {
	d := disk{files: map[string]string{
		"/etc/main.conf":      "a = 1\nb = 1\ninclude conf.d/*.conf\nd = 1",
		"/etc/conf.d/10.conf": "b = 2\nc = 2",
		"/etc/conf.d/20.conf": "c = 3\nd = 3",
	}}
	got, err := Merge([]string{"/etc/main.conf"}, d.sources())
	want := []Setting{
		{Key: "a", Value: "1", File: "/etc/main.conf", Line: 1},
		{Key: "b", Value: "2", File: "/etc/conf.d/10.conf", Line: 1},
		{Key: "c", Value: "3", File: "/etc/conf.d/20.conf", Line: 1},
		{Key: "d", Value: "1", File: "/etc/main.conf", Line: 4},
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v\nwant %+v", got, err, want)
	}
}

func TestReferencesInValuesAreExpanded(t *testing.T) {
	d := disk{map[string]string{"/f": "a = $(NAME)-$( b )\nb = x$(c)\nc = y\nd = $(<secret)\ne = $(", "/secret": " s#\n"}, map[string]string{"NAME": "$(b)", "c": "z"}}
	got, err := Merge([]string{"/f"}, d.sources())
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"$(b)-xy", "xy", "y", " s#", "$("} {
		if got[i].Value != want {
			t.Errorf("%s is %q, want %q", got[i].Key, got[i].Value, want)
		}
	}
}

func TestMergeErrorsAreReported(t *testing.T) {
	for name, c := range map[string]struct{ text, want string }{
		"a name that is nowhere": {"a = 1\nb = $(NOWHERE)", "/f:2: b: $(NOWHERE) is undefined; set an environment variable or a key with that name"},
		"a circle":               {"a = $(b)\nb = $(a)", "/f:1: a: $(...) references form a cycle or are nested too deeply"},
		"a bomb": {"a = $(b)$(b)$(b)$(b)\nb = $(c)$(c)$(c)$(c)\nc = $(d)$(d)$(d)$(d)\nd = $(e)$(e)$(e)$(e)\ne = $(f)$(f)$(f)$(f)\nf = $(g)$(g)$(g)$(g)\ng = ''",
			"/f:1: a: $(...) references form a cycle or are nested too deeply"},
		"a file that is missing":  {"a = $(<b)", "/f:1: a: no /b"},
		"a file in itself":        {"include f", "/f: include directives form a cycle or are nested too deeply"},
		"a line that is no value": {"a", `/f:1: "a" is not a valid setting`},
	} {
		s := disk{files: map[string]string{"/f": c.text}}.sources()
		s.Glob = func(pattern string) ([]string, error) { return []string{pattern}, nil }
		if _, err := Merge([]string{"/f"}, s); err == nil || !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("%s: %v, want %s", name, err, c.want)
		}
	}
}

func TestRabbitMQsKeysAreKnown(t *testing.T) {
	if n := len(RabbitMQ()); n < 1100 {
		t.Errorf("%d keys", n)
	}
	for key, known := range map[string]bool{
		"listeners.tcp.default": true, "listeners.tcp": true, "listeners.tcp.a.b": false, "channel_max": true, "heart_beat": false,
		`default_users.a\.b.password`: true, "management.ssl.versions.1": true, "ssl_options.ciphers.12": true,
	} {
		if Known(key) != known {
			t.Errorf("Known(%s) = %v", key, !known)
		}
	}
}

func TestClosestKnownKeyIsSuggested(t *testing.T) {
	for key, want := range map[string]string{
		"heart_beat":                      "heartbeat",
		"listener.tcp.default":            "listeners.tcp.$",
		"vm_memory_highwatermark.relativ": "vm_memory_high_watermark.relative",
		"something.else.entirely":         "",
		strings.Repeat("x", 100_000):      "",
	} {
		if got := Nearest(key, RabbitMQ()); got != want {
			t.Errorf("Nearest(%.40s) = %q, want %q", key, got, want)
		}
	}
}
