package config

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/protocol/stream"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/internal/stream/frame"
)

func TestStreamKeys(t *testing.T) {
	want := node.StreamProtocol{Settings: stream.DefaultConfig()}
	s, err := machine{}.load()
	if err != nil || s.Node.Protocols.Stream != want {
		t.Errorf("defaults: %+v, %v", s.Node.Protocols.Stream, err)
	}
	s, err = with("stream.listeners.tcp.1 = 5000", "stream.advertised_host = a", "stream.advertised_port = 1", "stream.advertised_tls_host = ::1",
		"stream.advertised_tls_port = 2", "stream.frame_max = 2097152", "stream.initial_frame_max = 4096", "stream.heartbeat = 30", "stream.max_connections = 5",
		"stream.max_super_stream_partitions = infinity", "stream.max_uncompressed_sub_entry_batch_size = 1000", "stream.tcp_listen_options.sndbuf = 9000").load()
	want.Listen, want.Sockets.SendBuffer = ":5000", 9000
	want.AdvertisedHost, want.AdvertisedPort, want.AdvertisedTLSHost, want.AdvertisedTLSPort = "a", 1, "::1", 2
	c := &want.Settings
	c.FrameMax, c.InitialFrameMax, c.Heartbeat, c.MaxConnections = 2<<20, 4096, 30*time.Second, 5
	c.MaxPartitions, c.MaxUncompressedBytes = frame.MaxElements, 1000
	if err != nil || s.Node.Protocols.Stream != want || len(s.Warnings) > 0 || s.CheckPlugins() != nil {
		t.Errorf("got %+v, %v, %q, %v", s.Node.Protocols.Stream, err, s.Warnings, s.CheckPlugins())
	}
}

// Earlier releases ignored the stream keys, and started with the stream plugins in any list.
func TestInvalidStreamSettingsStopANodeOnlyWithAListenerFlag(t *testing.T) {
	for line, mention := range map[string]string{
		"stream.advertised_host = lb:5552": "stream.advertised_host",
		"stream.advertised_host = 0.0.0.0": "stream.advertised_host",
		"stream.advertised_port = 70000":   "stream.advertised_port",
		"stream.frame_max = 1":             "stream.frame_max",
		"stream.listeners.ssl.1 = 5551":    "TLS",
		"stream.listeners.tcp.1 = 5672":    "5672",
	} {
		for _, plugin := range []string{"rabbitmq_stream", "rabbitmq_stream_management"} {
			s, err := with(line).load("--name", "n", "--data", t.TempDir(), "--enabled-plugins", plugin)
			if err == nil {
				err = s.Node.Check()
			}
			if err != nil {
				t.Fatalf("%s with %s stops the node: %v", line, plugin, err)
			}
			if checked := s.CheckPlugins(); !strings.Contains(fmt.Sprint(checked), mention) {
				t.Errorf("%s with %s: the check returns %v", line, plugin, checked)
			}
		}
	}
	s, err := with("stream.frame_max = 1").load("--name", "n", "--data", t.TempDir(), "--stream-listen", ":5552")
	if err == nil {
		err = s.Node.Check()
	}
	if !strings.Contains(fmt.Sprint(err), "stream.frame_max") {
		t.Errorf("with --stream-listen: %v", err)
	}
}
