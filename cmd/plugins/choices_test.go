package plugins

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestParseFileAcceptsUnambiguousForms(t *testing.T) {
	for _, text := range []string{
		"[a,b].", "[a,b]", "[a, b,].\n", "a\nb\n", "a,b.", `['a',"b"].`, "\ufeff[a,\r\nb].\r\n", "[a, % c\rb].", "\xff\xfea\x00,\x00b\x00",
		"% it's [c].\n[a\n# ,c\n,b\u00a0] . # d",
	} {
		if got, err := ParseFile([]byte(text)); err != nil || !slices.Equal(got, []string{"a", "b"}) {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "[].", "# [a].\n"} {
		if got, err := ParseFile([]byte(text)); err != nil || len(got) > 0 {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	}
}

func TestParseFileNamesTheLineOfAnError(t *testing.T) {
	for text, want := range map[string]string{
		"[a,\r\n; b\r\n].": "line 2: unexpected ';'",
		"[a /* ,b */].":    "line 1: unexpected '/'",
		"[a].\n[b].":       "line 2: unexpected '[' after the end",
		"[a].\nb":          "line 2: unexpected 'b' after the end",
		"\n[a,\nb":         "line 2: the list has no closing bracket",
		"[{a, false}].":    "line 1: unexpected '{'",
		"[a.b].":           "line 1: unexpected '.'",
		"a].":              "line 1: unexpected ']'",
		"['a,b].":          "line 1: a quote is not closed",
	} {
		if got, err := ParseFile([]byte(text)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %q, %v; want %s", text, got, err, want)
		}
	}
}

func TestLoadReportsAMalformedList(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, enabledFile), []byte("[a // ,b\n]."), 0o600); err != nil {
		t.Fatal(err)
	}
	if choices, err := Load(dir); err == nil || !strings.Contains(err.Error(), enabledFile+": line 1") || len(choices.Enabled) > 0 {
		t.Errorf("got %v, %v", choices, err)
	}
}

func FuzzParseFile(f *testing.F) {
	f.Add([]byte("% c\n['a',\r\nb-c].\n"))
	f.Fuzz(func(t *testing.T, file []byte) {
		names, _ := ParseFile(file) // an error is a valid result
		if again := Parse(strings.Join(names, ",")); !slices.Equal(again, names) {
			t.Errorf("%q: the names %q come back as %q", file, names, again)
		}
	})
}

func TestOnlyPluginsWithAPortGetAdviceAboutPorts(t *testing.T) {
	for name, want := range map[string]bool{
		"rabbitmq_shovel": false, "rabbitmq_shovel_management": false, "rabbitmq_management": true, "rabbitmq_prometheus": true, "rabbitmq_web_dispatch": true,
	} {
		got := Status{Disabled: Choices{}.Apply(Change{Disable: []string{name}}).Disabled}.Warnings()
		if len(got) != 1 || !strings.Contains(got[0], name) || strings.Contains(got[0], "disable its listener") != want {
			t.Errorf("%s: %q", name, got)
		}
	}
}
