package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/control"
)

func TestStartupSkipsDefinitionsThatFailToImport(t *testing.T) {
	dir, data := t.TempDir(), t.TempDir()
	const file = "\ufeff" + `{"exchanges":[{"vhost":"/","name":"latest","type":"x-lvc"}],"queues":[{"vhost":"/","name":"q"}],
		"permissions":[{"user":"absent","vhost":"/","configure":"","write":"","read":""}]}`
	must(t, os.WriteFile(filepath.Join(dir, "definitions.json"), []byte(file), 0o600))
	out, ctx, _ := serve(t, "--config", "none", "--data", data, "--listen", "127.0.0.1:0", "--definitions", dir)
	for _, want := range []string{`exchange \"latest\"`, `user \"absent\"`, "definitions import incomplete"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the log lacks %s:\n%s", want, out)
		}
	}
	if _, err := control.NewClient(data).Read(ctx, control.Path("queues", "/", "q")); err != nil {
		t.Error(err)
	}
}
