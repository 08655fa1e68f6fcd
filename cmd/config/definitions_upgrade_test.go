package config

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func warned(s *Settings, text string) bool {
	return slices.ContainsFunc(s.Warnings, func(w string) bool { return strings.Contains(w, text) })
}

// Version 0.1.0 read only the *.json files in a directory. Other files must not prevent startup after an upgrade.
func TestUnrelatedFilesInDefinitionsDirectoryDoNotPreventStartup(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "definitions")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"a.json": "{}", "b": "{}", "README": "text", "a.tmpl": `{"users": {{ .Users }}}`, "key.pem": "", "users.bak": "{}"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	from := machine{environment: map[string]string{"WARREN_CONFIG": "none"}}.sources()
	from.Glob = files
	from.Read = func(name string) ([]byte, error) {
		if filepath.Base(name) == "key.pem" {
			return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrPermission}
		}
		return os.ReadFile(name)
	}
	load := func(where string) *Settings {
		s := New()
		s.definitions = where
		if err := s.Load(from); err != nil {
			t.Fatal(err)
		}
		return s
	}
	for _, where := range []string{dir, dir + "/", dir + "*"} {
		s := load(where)
		if err := s.checkDefinitions(); err != nil || !warned(s, "a.tmpl") || !warned(s, "key.pem") || !warned(s, "users.bak") || warned(s, "README") {
			t.Errorf("%s: %v, warnings %q", where, err, s.Warnings)
		}
		if got, err := s.Node.Definitions(t.Context()); err != nil || len(got) != 2 {
			t.Errorf("%s: got %q, %v; want a.json and b", where, got, err)
		}
	}
	if err := os.Remove(filepath.Join(dir, "a.json")); err != nil {
		t.Fatal(err)
	}
	if load(dir).checkDefinitions() == nil {
		t.Error("a broken file was accepted in a directory without *.json files")
	}
}

// Version 0.1.0 accepted invalid Unicode in definitions. An upgraded node still starts, as it does not reimport an unchanged file.
func TestOnlyNewNodesRejectDefinitionsThatContainInvalidUnicode(t *testing.T) {
	for text, importable := range map[string]bool{"{\"x\": \"caf\xe9\"}": true, "\ufeff" + `{"x": "\ud800"}`: true, "{": false, "[]": false} {
		data := t.TempDir()
		s, err := machine{files: map[string]string{"/d.json": text}}.load("--definitions", "/d.json", "--data", data)
		if err != nil {
			t.Fatal(err)
		}
		if s.checkDefinitions() == nil {
			t.Errorf("%q was accepted for a new node", text)
		}
		if err := os.WriteFile(filepath.Join(data, "node.json"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := s.checkDefinitions(); (err == nil) != importable || warned(s, "/d.json") != importable {
			t.Errorf("%q on an existing node: %v, warnings %q", text, err, s.Warnings)
		}
	}
}
