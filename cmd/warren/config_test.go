package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/control"
)

func TestConfigCheckReportsAllErrors(t *testing.T) {
	folder := t.TempDir()
	for name, text := range map[string]string{"1.conf": "heart_beat = 1\nraft.data_dir = /x\n", "2.conf": "expect = 3\nframe_max = x\n", "3": "not read"} {
		must(t, os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600))
	}
	out, err := run("config", "check", folder)
	want := strings.ReplaceAll(`warning: F/1.conf:2: raft.data_dir has no effect in Warren
error: F/1.conf:1: unknown key heart_beat; did you mean heartbeat?
error: F/2.conf:2: frame_max: invalid limit: "x" must be a size such as 50MB
`, "F", folder)
	if err == nil || out != want {
		t.Errorf("%v\n%s\nwant\n%s", err, out, want)
	}
	must(t, os.WriteFile(filepath.Join(folder, "1.conf"), nil, 0o600))
	out, err = run("config", "check", filepath.Join(folder, "1.conf"))
	if err != nil || out != "configuration is valid: "+filepath.Join(folder, "1.conf")+"\n" {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestVHostLimitOfOneAllowsTheInitialVHost(t *testing.T) {
	data := filepath.Join(t.TempDir(), "data")
	_, ctx, _ := serve(t, "--config", "none", "--data", data, "--listen", "127.0.0.1:0", "--vhost-max", "1", "--default-vhost", "orders")
	if _, err := control.NewClient(data).Read(ctx, control.Path("permissions", "orders", "guest")); err != nil {
		t.Error(err)
	}
}
