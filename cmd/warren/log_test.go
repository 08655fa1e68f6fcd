package main

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/snapshots"
	"github.com/warrenmq/warren/cluster/log/stable"
	"github.com/warrenmq/warren/cluster/meta"
)

// writeLog creates a data directory with the log entries, a snapshot and the hard state of one group.
func writeLog(t *testing.T) (folder string) {
	t.Helper()
	folder = t.TempDir()
	l, err := log.Open(log.OSFS(), filepath.Join(folder, "log"), log.Config{SegmentBytes: 64 << 10})
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- l.Run(ctx) }()
	for i := range uint64(300) {
		e := &raft.Log{Index: i + 1, Term: 1, Data: bytes.Repeat([]byte{byte(i)}, 1000)}
		must(t, l.Group(3).StoreLog(e))
	}
	cancel()
	must(t, errors.Join(<-ended, l.Close(), writeRest(t, folder)))
	return folder
}

// writeRest writes the stores other than the log.
func writeRest(t *testing.T, folder string) error {
	votes, err := stable.Open(filepath.Join(folder, "groups.db"), 0)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- votes.Run(ctx) }()
	err = votes.Group(3).SetUint64([]byte("CurrentTerm"), 1)
	cancel()
	err = errors.Join(err, <-ended, votes.Close(), writeDefinitions(filepath.Join(folder, "meta"), func(meta.Stores) error { return nil }))
	taken, opened := snapshots.Open(filepath.Join(folder, "groups", "3"))
	if err = errors.Join(err, opened); err != nil {
		return err
	}
	s, err := taken.Create(raft.SnapshotVersionMax, 300, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		return err
	}
	_, err = s.Write([]byte("state"))
	return errors.Join(err, s.Close())
}

// writeDefinitions creates a meta store with one entry. The callback can add further data.
func writeDefinitions(folder string, more func(meta.Stores) error) error {
	stores, db, err := meta.OpenStores(folder)
	if err != nil {
		return err
	}
	return errors.Join(stores.Log.StoreLog(&raft.Log{Index: 1, Term: 1}), more(stores), db.Close())
}

// run runs warren with arguments.
func run(args ...string) (string, error) {
	var out strings.Builder
	cmd := command()
	cmd.SetArgs(args)
	cmd.SetOut(&out)
	err := cmd.Execute()
	return out.String(), err
}

func TestLogCommandsDescribeADataDirectory(t *testing.T) {
	folder := writeLog(t)
	for _, of := range []string{folder, filepath.Join(folder, "log")} {
		out, err := run("log", "inspect", "--ranges", of)
		if err != nil || !strings.Contains(out, "0000000000000001.seg  1 to 1") || !strings.Contains(out, "group 3") {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	out, err := run("log", "verify", folder)
	const rest = "all log entries match their checksums\ngroups.db: votes and terms of 1 groups\n" +
		"meta: 1 entries, 0 snapshots of the cluster's definitions\ngroups: 1 snapshots of 1 groups\n"
	if err != nil || !strings.HasSuffix(out, rest) {
		t.Fatalf("%v\n%s", err, out)
	}
}

func TestVerifyCommandFindsCorruptDatabasesAndSnapshots(t *testing.T) {
	for file, want := range map[string]string{"groups.db": "groups.db: ", "meta/meta.db": "meta: ", "groups/3/snapshots/*/state.bin": "group 3: "} {
		folder := writeLog(t)
		found, err := filepath.Glob(filepath.Join(folder, file))
		if err != nil || len(found) != 1 {
			t.Fatalf("%s: %v, %v", file, found, err)
		}
		b, err := os.ReadFile(found[0])
		must(t, err)
		for i := range min(len(b), 64<<10) {
			b[i] ^= 1
		}
		must(t, os.WriteFile(found[0], b, 0o600))
		if out, err := run("log", "verify", folder); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: %v, want %s...\n%s", file, err, want, out)
		}
	}
}

func TestVerifyCommandFindsACorruptSegmentFile(t *testing.T) {
	const name = "3-7-1-2-200-00000000000000ff.stream"
	folder := writeLog(t)
	must(t, os.Mkdir(filepath.Join(folder, "log", "streams"), 0o700))
	must(t, os.WriteFile(filepath.Join(folder, "log", "streams", name), make([]byte, 200), 0o600))
	if out, err := run("log", "verify", folder); err == nil || !strings.HasPrefix(err.Error(), name+": stream segment file is corrupt") {
		t.Errorf("%v\n%s", err, out)
	}
}

// A corrupt meta store stays on disk next to its replacement. Once resynchronization has begun, verification checks the replacement
// instead.
func TestMetaStoreIsReportedAsCorruptUntilResyncBegins(t *testing.T) {
	folder := writeLog(t)
	must(t, os.WriteFile(filepath.Join(folder, "meta", "meta.db"), make([]byte, 64<<10), 0o600))
	for _, more := range []func(meta.Stores) error{func(meta.Stores) error { return nil }, meta.Lose} {
		must(t, writeDefinitions(filepath.Join(folder, "meta.renewed"), more))
		if out, err := run("log", "verify", folder); err == nil || !strings.HasPrefix(err.Error(), "meta: ") {
			t.Errorf("before resynchronization: %v\n%s", err, out)
		}
	}
}

func TestLogCommandsFailOnCorruption(t *testing.T) {
	folder := writeLog(t)
	name := filepath.Join(folder, "log", "0000000000000001.seg")
	b, err := os.ReadFile(name)
	must(t, err)
	b[10_000] ^= 1
	must(t, os.WriteFile(name, b, 0o600))
	out, err := run("log", "verify", folder)
	if !errors.Is(err, errCorrupt) || !strings.Contains(out, "corruption: group 3") {
		t.Fatalf("%v\n%s", err, out)
	}
	must(t, os.Remove(name))
	if out, err := run("log", "inspect", folder); !errors.Is(err, errCorrupt) || !strings.Contains(out, "missing") {
		t.Fatalf("%v\n%s", err, out)
	}
	if _, err := run("log", "inspect", t.TempDir()); err == nil {
		t.Fatal("a directory without a log was accepted")
	}
}
