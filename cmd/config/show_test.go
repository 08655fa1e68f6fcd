package config

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/control"
)

func TestGeneratedReferenceIsCurrent(t *testing.T) {
	committed, err := os.ReadFile("../../docs/reference/configuration.md")
	if err != nil {
		t.Fatal(err)
	}
	var now strings.Builder
	if err := Reference(&now); err != nil {
		t.Fatal(err)
	}
	if now.String() != string(committed) {
		t.Error("docs/reference/configuration.md is not that of the table: make config-docs")
	}
}

func TestConfigListingIncludesTheSourceOfEachValue(t *testing.T) {
	m := with("heartbeat = 30\nload_definitions = https://u:geheim@host/d.json")
	m.environment = map[string]string{"WARREN_ZONE": "a", "WARREN_SECRET": "0123456789abcdef"}
	s, err := m.load("--name", "n")
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	if err := s.Show(&b); err != nil {
		t.Fatal(err)
	}
	shown := make(map[string]string)
	for line := range strings.Lines(b.String()) {
		f := strings.Fields(line)
		shown[f[0]] = strings.Join(f[1:], " ")
	}
	for key, want := range map[string]string{
		"name": "n --name", "heartbeat": "30 /etc/rabbitmq/rabbitmq.conf:1", "zone": "a WARREN_ZONE", "secret": "******** WARREN_SECRET",
		"gossip": ":7946 default", "data": "data/n default", "frame_max": "131072 default", "advertise": "- default",
		"partial_message_buffer": "0 default", "unfinished_bytes": "0 default",
		"load_definitions": "https://u:********@host/d.json /etc/rabbitmq/rabbitmq.conf:2",
	} {
		if shown[key] != want {
			t.Errorf("%s: %q, want %q", key, shown[key], want)
		}
	}
}

func TestEffectiveConfigShowsWhetherALimitIsAbsoluteOrRelative(t *testing.T) {
	for _, line := range []string{"vm_memory_high_watermark.relative = 0.4", "vm_memory_high_watermark.absolute = 2GB", "disk_free_limit.relative = 1.5", "disk_free_limit.absolute = 1GB"} {
		s, err := with(line).load()
		if err != nil {
			t.Fatal(err)
		}
		key, _, _ := strings.Cut(line, " = ")
		if !slices.ContainsFunc(s.Effective(), func(e control.Setting) bool { return e.Key == key && strings.HasSuffix(e.From, ":1") }) {
			t.Errorf("%s is not shown so", line)
		}
	}
}
