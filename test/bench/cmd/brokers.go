package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/warrenmq/warren/test/bench"
	"github.com/warrenmq/warren/test/cluster"
)

// secret enables TLS between Warren's nodes, as in production.
const secret = "the secret of the benchmark cluster"

// prepare installs or builds a broker if necessary, and determines its version.
func prepare(ctx context.Context, id string, o options) (bench.Broker, error) {
	switch id {
	case bench.IDClassic, bench.IDRabbitMQ:
		return prepareRabbitMQ(ctx, id, o)
	case bench.IDNATSSync:
		return prepareNATS(ctx, id, "NATS, fsync always", true)
	case bench.IDNATS:
		return prepareNATS(ctx, id, "NATS, no fsync", false)
	case bench.IDFloor:
		return bench.Floor(), nil
	case bench.IDOneReplica:
		return prepareWarren(ctx, id, "Warren, one replica", o.warren, o.listeners())
	case bench.IDSevenNodes:
		return prepareWarren(ctx, id, "Warren, 7 nodes", o.warren, o.listeners())
	case bench.IDBefore:
		return prepareWarren(ctx, id, "Warren before", o.before, o.listeners())
	}
	return prepareWarren(ctx, id, "Warren", o.warren, o.listeners())
}

func (o options) listeners() bench.Listeners {
	switch o.mode() {
	case bench.ModeTable, bench.ModeStreams:
		return bench.WithStreams
	case bench.ModeProtocols:
		return bench.WithProtocols
	}
	return bench.AMQPOnly
}

// install runs a Makefile target and returns the absolute path of the installation.
func install(ctx context.Context, target, path string) (string, error) {
	cmd := exec.CommandContext(ctx, "make", "--no-print-directory", "-s", target)
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("make %s failed (%w); fix the error above, or leave this broker out with -brokers", target, err)
	}
	return filepath.Abs(path)
}

func prepareRabbitMQ(ctx context.Context, id string, o options) (bench.Broker, error) {
	prefix, err := install(ctx, "rabbitmq", "bin/rabbitmq")
	if err != nil {
		return bench.Broker{}, err
	}
	packages, err := os.ReadDir(filepath.Join(prefix, "conda-meta"))
	if err != nil {
		return bench.Broker{}, fmt.Errorf("read RabbitMQ's version: %w", err)
	}
	versions := map[string]string{}
	for _, p := range packages {
		if m := regexp.MustCompile(`^(rabbitmq-server|erlang)-([\d.]+)-`).FindStringSubmatch(p.Name()); m != nil {
			versions[m[1]] = m[2]
		}
	}
	if len(versions) != 2 {
		return bench.Broker{}, fmt.Errorf("%s lacks RabbitMQ or Erlang; remove the directory to reinstall them", prefix)
	}
	version := versions["rabbitmq-server"] + " on Erlang " + versions["erlang"]
	b := bench.RabbitMQ(id, prefix, version, o.listeners())
	if o.streams {
		b.Title = "RabbitMQ"
	}
	return b, nil
}

func prepareNATS(ctx context.Context, id, title string, syncAlways bool) (bench.Broker, error) {
	binary, err := install(ctx, "nats-server", "bin/tools/nats-server")
	if err != nil {
		return bench.Broker{}, err
	}
	version, err := versionOf(ctx, binary, "--version")
	if err != nil {
		return bench.Broker{}, err
	}
	return natsBroker(id, title, strings.TrimPrefix(version, "v"), cluster.NATSOptions{Binary: binary, SyncAlways: syncAlways}), nil
}

// prepareWarren returns a Warren broker. build is either the path of an executable or a git revision.
func prepareWarren(ctx context.Context, id, title, build string, listeners bench.Listeners) (bench.Broker, error) {
	binary, err := filepath.Abs(build)
	if err != nil {
		return bench.Broker{}, err
	}
	if info, err := os.Stat(binary); err != nil || info.IsDir() {
		if binary, err = buildRevision(ctx, build); err != nil {
			return bench.Broker{}, err
		}
	}
	version, err := versionOf(ctx, binary, "version")
	if err != nil {
		return bench.Broker{}, err
	}
	executable, err := os.ReadFile(binary)
	if err != nil {
		return bench.Broker{}, err
	}
	b := bench.Warren(id, title, version, cluster.Options{Binary: binary, Secret: secret}, listeners)
	b.Digest = fmt.Sprintf("%x", sha256.Sum256(executable))
	return b, nil
}

// buildRevision builds Warren at a git revision and caches the executable in bin/bench. It uses the same flags as `make build`.
func buildRevision(ctx context.Context, revision string) (string, error) {
	out, err := exec.CommandContext(ctx, "git", "rev-parse", "--short", "--verify", "--end-of-options", revision+"^{commit}").Output()
	if err != nil {
		return "", fmt.Errorf("%q is neither a file nor a commit of this repository; give a warren executable or a git revision", revision)
	}
	commit := strings.TrimSpace(string(out))
	binary, err := filepath.Abs(filepath.Join("bin", "bench", "warren-"+commit))
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(binary); err == nil {
		return binary, nil
	}
	fmt.Fprintf(os.Stderr, "building Warren at %s\n", commit)
	const script = `source=$(mktemp -d) && trap 'rm -rf "$source"' EXIT && git archive "$0" | tar -x -C "$source" &&
		make -s -C "$source" build VERSION="$0" && mkdir -p "${1%/*}" && mv "$source/bin/warren" "$1"`
	if out, err := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-c", script, commit, binary).CombinedOutput(); err != nil {
		return "", fmt.Errorf("build Warren at %s: %w\n%s", commit, err, out)
	}
	return binary, nil
}

// versionOf returns the last word of a program's version output.
func versionOf(ctx context.Context, binary, argument string) (string, error) {
	out, err := exec.CommandContext(ctx, binary, argument).Output()
	if err != nil {
		return "", fmt.Errorf("run %s %s: %w", binary, argument, err)
	}
	words := strings.Fields(string(out))
	if len(words) == 0 {
		return "", fmt.Errorf("%s %s printed no version", binary, argument)
	}
	return words[len(words)-1], nil
}
