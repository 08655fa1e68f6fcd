package datadir

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestDataDirectoryWithoutIdentityFileIsRefused(t *testing.T) {
	dir := t.TempDir()
	must(t, os.MkdirAll(filepath.Join(dir, "log", "1"), 0o700))
	if _, err := Open(dir, "n"); err == nil || !strings.Contains(err.Error(), "no node.json") {
		t.Fatalf("Open: %v", err)
	}
}

func TestNewDataDirectoryMayContainAnEmptyLogVolume(t *testing.T) {
	dir := t.TempDir()
	must(t, os.MkdirAll(filepath.Join(dir, "log", "lost+found"), 0o700))
	d, err := Open(dir, "n")
	must(t, err)
	if err := d.Close(); err != nil {
		t.Error(err)
	}
}

func TestAnOlderCopyOfADirectoryNeverRepeatsAnEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		start := func() uint64 {
			time.Sleep(time.Second)
			d, err := Open(dir, "n")
			must(t, err)
			must(t, d.Close())
			return d.Epoch()
		}
		start()
		copied := t.TempDir()
		must(t, os.CopyFS(copied, os.DirFS(dir)))
		start()
		abandoned := start()
		dir = copied
		if got := start(); got <= abandoned {
			t.Errorf("the copy has epoch %d, want more than %d", got, abandoned)
		}
	})
}

func TestDataDirectoryKeepsItsIdentityAndRaisesItsEpochOnEachStart(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	d, err := Open(dir, "n")
	must(t, err)
	incarnation := d.Incarnation()
	if d.Epoch() != 1 || len(incarnation) != 16 {
		t.Fatalf("epoch %d, incarnation %q", d.Epoch(), incarnation)
	}
	if holder, err := os.ReadFile(filepath.Join(dir, "lock")); err != nil || string(holder) != fmt.Sprintln(os.Getpid()) {
		t.Errorf("the lock says %q, %v, want this process", holder, err)
	}
	if _, err := Open(dir, "n"); err == nil || !strings.Contains(err.Error(), "in use") {
		t.Errorf("a second process: %v", err)
	}
	must(t, d.Close())
	if d, err = Open(dir, "n"); err != nil || d.Epoch() <= 1 || d.PreviousEpoch() != 1 || d.Incarnation() != incarnation {
		t.Fatalf("again: %v", err)
	}
	must(t, d.Close())
	if _, err := Open(dir, "other"); err == nil || !strings.Contains(err.Error(), `belongs to node "n"`) {
		t.Errorf("under another name: %v", err)
	}
	for text, want := range map[string]string{
		`{"format": 2, "name": "n", "incarnation": "0123456789abcdef", "epoch": 1}`: "newer version",
		`{"format": 1, "name": "n", "incarnation": "x", "epoch": 1}`:                "not a valid Warren node identity",
		`{"format"`: "node.json",
	} {
		must(t, os.WriteFile(filepath.Join(dir, "node.json"), []byte(text), 0o600))
		if _, err := Open(dir, "n"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
