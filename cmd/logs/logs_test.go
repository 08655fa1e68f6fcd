package logs

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestSettingTheLogLevelOverridesTheConsoleAndFileLevels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var console bytes.Buffer
		name := filepath.Join(t.TempDir(), "new", "n.log")
		l, err := Open(Config{Console: &console, OnConsole: Output{Level: slog.LevelWarn}, InFile: Output{JSON: true}, File: File{Name: name}})
		if err != nil {
			t.Fatal(err)
		}
		logger := l.Logger().With("node", "n")
		logger.Info("first")
		logger.Warn("second")
		if err := l.SetLevel("debug"); err != nil {
			t.Fatal(err)
		}
		logger.Debug("third")
		if err := l.SetLevel("none"); err != nil {
			t.Fatal(err)
		}
		logger.Error("fourth")
		if err := l.SetLevel("loud"); err == nil {
			t.Error("an invalid level was accepted")
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if got := console.String(); strings.Count(got, "\n") != 2 || !strings.Contains(got, "msg=second node=n") || !strings.Contains(got, "msg=third node=n") {
			t.Errorf("console: %s", got)
		}
		if got := string(b); strings.Count(got, "\n") != 3 || !strings.Contains(got, `"msg":"first","node":"n"`) {
			t.Errorf("file: %s", got)
		}
	})
}

func TestCategoryLevelOverridesOutputLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, tt := range []struct{ category, set, want string }{
			{"", "", "warn"},
			{"connection", "", "debug info warn"},
			{"queue", "", ""},
			{"channel", "", "warn"},
			{"connection", "warning", "warn"},
			{"channel", "info", "info warn"},
			{"queue", "debug", ""}, // a disabled category stays disabled
		} {
			var console bytes.Buffer
			l, err := Open(Config{Console: &console, OnConsole: Output{Level: slog.LevelWarn},
				Categories: map[string]slog.Level{"connection": slog.LevelDebug, "queue": None}})
			if err != nil {
				t.Fatal(err)
			}
			logger := l.Logger()
			if tt.category != "" {
				logger = logger.With("node", "n", "category", "another").With("category", tt.category, "a", 1)
			}
			if tt.set != "" {
				if err := l.SetLevel(tt.set); err != nil {
					t.Fatal(err)
				}
			}
			logger.Debug("debug")
			logger.Info("info")
			logger.Warn("warn")
			var got []string
			for line := range strings.Lines(console.String()) {
				_, text, _ := strings.Cut(line, "msg=")
				text, rest, _ := strings.Cut(strings.TrimSpace(text), " ")
				got = append(got, text)
				if tt.category != "" && rest != "node=n a=1 category="+tt.category {
					t.Errorf("%+v: %s", tt, line)
				}
			}
			if got := strings.Join(got, " "); got != tt.want {
				t.Errorf("%+v: %q", tt, got)
			}
		}
	})
}

// unwilling is a writer whose first writes fail.
type unwilling struct {
	bytes.Buffer
	fails int
}

func (u *unwilling) Write(b []byte) (int, error) {
	if u.fails--; u.fails >= 0 {
		return 0, errors.New("full")
	}
	return u.Buffer.Write(b)
}

func TestLostLinesAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &unwilling{fails: 2}
		l, err := Open(Config{Console: w})
		if err != nil {
			t.Fatal(err)
		}
		for i := range 4 {
			l.Logger().Info(fmt.Sprint("line", i))
		}
		if got := w.String(); strings.Count(got, "\n") != 3 || !strings.Contains(got, "lines=2") {
			t.Error(got)
		}
	})
}

func read(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	return string(b)
}

func TestAFullFileIsRotated(t *testing.T) {
	name := filepath.Join(t.TempDir(), "n.log")
	f, err := openFile(File{Name: name, Size: 8, Keep: 2})
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"1\n", "2\n", "345678\n", "9\n", "too long for any\n", "x\n"} {
		if _, err := f.Write([]byte(line)); err != nil {
			t.Fatal(err)
		}
	}
	if err := f.close(); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{name: "x\n", name + ".0": "too long for any\n", name + ".1": "9\n", name + ".2": ""} {
		if got := read(t, file); got != want {
			t.Errorf("%s holds %q, want %q", filepath.Base(file), got, want)
		}
	}
}

func TestFileIsRotatedOnSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		name := filepath.Join(t.TempDir(), "n.log")
		start := time.Now()
		daily, err := ParseSchedule(fmt.Sprint("$D", start.Add(5*time.Hour).Hour()))
		if err != nil {
			t.Fatal(err)
		}
		f, err := openFile(File{Name: name, Each: daily, Keep: 1})
		if err != nil {
			t.Fatal(err)
		}
		for range 3 {
			if _, err := fmt.Fprintln(f, time.Since(start)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(3 * time.Hour)
		}
		if err := f.close(); err != nil {
			t.Fatal(err)
		}
		if now, before := read(t, name), read(t, name+".0"); now != "6h0m0s\n" || before != "0s\n3h0m0s\n" {
			t.Errorf("%q, before %q", now, before)
		}
	})
}

func TestReopenAfterExternalRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		name := filepath.Join(t.TempDir(), "n.log")
		l, err := Open(Config{File: File{Name: name}})
		if err != nil {
			t.Fatal(err)
		}
		l.Logger().Info("old")
		if err := os.Rename(name, name+".old"); err != nil {
			t.Fatal(err)
		}
		if err := l.Reopen(); err != nil {
			t.Fatal(err)
		}
		l.Logger().Info("new")
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(read(t, name), "msg=new") || !strings.Contains(read(t, name+".old"), "msg=old") {
			t.Errorf("%s\n%s", read(t, name), read(t, name+".old"))
		}
	})
}

func TestSchedules(t *testing.T) {
	now := time.Date(2026, 12, 17, 16, 10, 0, 0, time.UTC) // a Thursday
	for text, want := range map[string]string{
		"": "0001-01-01 00:00", "$D0": "2026-12-18 00:00", "$D16": "2026-12-18 16:00", "$D17": "2026-12-17 17:00", "$H30": "2026-12-17 16:30",
		"$H0": "2026-12-17 17:00", "$W0D23": "2026-12-20 23:00", "$M1D0": "2027-01-01 00:00", "$W0": "2026-12-20 00:00",
	} {
		s, err := ParseSchedule(text)
		if got := s.After(now).Format("2006-01-02 15:04"); err != nil || got != want {
			t.Errorf("%q: %s, %v; want %s", text, got, err, want)
		}
	}
	for _, text := range []string{"$", "D0", "$D24", "$D", "$W7", "$D0x", "daily"} {
		if _, err := ParseSchedule(text); err == nil {
			t.Errorf("%q is a schedule", text)
		}
	}
}
