package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/control"
)

func TestSpecialCharactersInPathsAreTreatedLiterally(t *testing.T) {
	for name, dir := range map[string]string{
		"special characters":    `a[1, *?#%s%zz \ é世界`,
		"valid pattern":         "broker[1]",
		"too long for a socket": strings.Repeat("long", 50) + "/" + strings.Repeat("er", 100),
		"abstract socket name":  "@broker",
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			for file, text := range map[string]string{
				"conf.d/10.conf":     "include more/*.conf",
				"conf.d/more/1.conf": "listeners.tcp.default = 127.0.0.1:0",
				"definitions/1.json": `{"vhosts":[{"name":"imported"}]}`,
				"volume/other":       "",
			} {
				file = filepath.Join(dir, file)
				must(t, errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o600)))
			}
			data := dir + "/data"
			must(t, os.Symlink("volume", data))
			out, ctx, stop := serve(t, "--config", dir+"/conf.d", "--data", data, "--definitions", dir+"/definitions", "--log-dir", dir)
			client := control.NewClient(data)
			if status := nodeStatus(ctx, t, data); !strings.HasPrefix(status.AMQP, "127.0.0.1:") {
				t.Errorf("status %+v, want the listener of the included file", status)
			}
			if _, err := client.Read(ctx, control.Path("vhosts", "imported")); err != nil {
				t.Errorf("imported virtual host: %v", err)
			}
			socket := filepath.Join(data, control.Socket)
			if info, err := os.Stat(socket); err != nil || info.Mode().Perm() != 0o600 {
				t.Errorf("control socket: %v, %v; want a file with mode 0600", info, err)
			}
			stop()
			if _, err := os.Stat(socket); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("control socket after shutdown: %v", err)
			}
			if _, err := os.Stat(dir + "/n.log"); err != nil || strings.Contains(out.String(), "level=ERROR") {
				t.Errorf("log file: %v\n%s", err, out)
			}
			if text, err := run("log", "verify", data); err != nil {
				t.Errorf("log verify: %v\n%s", err, text)
			}
		})
	}
}
