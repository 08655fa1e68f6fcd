//go:build unix

package logs

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// writeAround writes one line before an external rotation and one after it.
func writeAround(t *testing.T, name string, rotate func(name string) error, size int64) {
	t.Helper()
	file, err := openFile(File{Name: name, Size: size, Keep: 1})
	if err != nil {
		t.Fatal(err)
	}
	_, before := file.Write([]byte("before\n"))
	rotated := rotate(name)
	_, after := file.Write([]byte("after\n"))
	if err := errors.Join(before, rotated, after, file.close()); err != nil {
		t.Fatal(err)
	}
}

func TestExternalRotationNeedsNoSignal(t *testing.T) {
	for how, rotate := range map[string]func(string) error{
		"removed":           os.Remove,
		"renamed":           func(name string) error { return os.Rename(name, name+".old") },
		"replaced":          func(name string) error { return errors.Join(os.Remove(name), os.WriteFile(name, nil, 0o600)) },
		"truncated":         func(name string) error { return os.Truncate(name, 0) },
		"directory removed": func(name string) error { return os.RemoveAll(filepath.Dir(name)) },
	} {
		for _, size := range []int64{0, 10} { // 10 bytes hold either line, but not both
			name := filepath.Join(t.TempDir(), "logs", "n.log")
			writeAround(t, name, rotate, size)
			if got, err := os.ReadFile(name); string(got) != "after\n" {
				t.Errorf("%s: the log has %q (%v), want the later line", how, got, err)
			}
			if _, err := os.Stat(name + ".0"); err == nil {
				t.Errorf("%s: the log was rotated before it was full", how)
			}
		}
	}
}

func TestPanicReachesTheNewLogFile(t *testing.T) {
	const variable = "TEST_ROTATED_LOG"
	if name := os.Getenv(variable); name != "" {
		writeAround(t, name, os.Remove, 0)
		panic("last words")
	}
	log, err := os.OpenFile(filepath.Join(t.TempDir(), "n.log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env, child.Stderr = append(os.Environ(), variable+"="+log.Name()), log
	exit := child.Run()
	if got, err := os.ReadFile(log.Name()); !strings.Contains(string(got), "last words") {
		t.Errorf("after %v, the log has %q (%v), want the panic", exit, got, err)
	}
}

func TestClosedLogIsNotCreatedAgain(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "logs")
	file, err := openFile(File{Name: filepath.Join(dir, "n.log")})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(file.close(), os.RemoveAll(dir)); err != nil {
		t.Fatal(err)
	}
	if _, err := file.Write([]byte("late\n")); !errors.Is(err, os.ErrClosed) {
		t.Errorf("got %v, want %v", err, os.ErrClosed)
	}
	if _, err := os.Stat(dir); err == nil {
		t.Error("the directory was created again")
	}
}
