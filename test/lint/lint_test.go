//go:build system

// Package lint tests the script that runs the JavaScript and Python linters.
package lint

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const ui = "broker/management/ui/static/"

// lint runs the script in a new git work tree that contains the given files.
func lint(t *testing.T, files map[string]string) (string, error) {
	t.Helper()
	script, err := filepath.Abs("scripts")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), "bash", "-c", `git init -q && exec "$0"`, script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestLintFailsOnNewFilesWithErrors(t *testing.T) {
	tests := []struct{ name, file, text, want string }{
		{"eslint", "test/new.mjs", "missing();\n", "no-undef"},
		{"tsc", ui + "new.js", "export const twice = (n) => 2 * n;\n", "TS7006"},
		{"pyflakes", "test/new.py", "missing()\n", "undefined name"},
		{"mypy", "deploy/new.py", "def twice(n):\n    return 2 * n\n", "no-untyped-def"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			out, err := lint(t, map[string]string{tt.file: tt.text})
			if err == nil || !strings.Contains(out, tt.want) {
				t.Errorf("got error %v, want a failure that mentions %q; output:\n%s", err, tt.want, out)
			}
		})
	}
}

func TestGoodAndExemptFilesPass(t *testing.T) {
	out, err := lint(t, map[string]string{
		ui + "app.js":             "export const exempt = (n) => missing(n);\n",
		"test/compat/tutorial.py": "missing()\n",
		ui + "new.js": `import { h } from "preact";
import { exempt } from "./app.js";
/** @param {number} n */
export const view = (n) => h(exempt(n), document.title);
`,
		"deploy/new.py": "def twice(n: int) -> int:\n    return 2 * n\n",
		"test/new.mjs":  "export const untyped = (n) => process.exit(n);\n",
		"test/new.py":   "def untyped(n):\n    return n\n",
	})
	if want := "linted 2 JavaScript and 2 Python files, type-checked 2"; err != nil || !strings.Contains(out, want) {
		t.Errorf("got error %v, want success and %q; output:\n%s", err, want, out)
	}
}
