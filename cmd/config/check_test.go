package config

import (
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/node"
)

// isolated holds the flags that every trial keeps fixed. They make the test node a single-node cluster on loopback with its own
// directories, and prevent timeouts on a busy machine. TestConfigCheckRejectsInvalidSettings tests invalid values for these flags.
var isolated = map[string]string{
	"name": "n", "listen": "127.0.0.1:0", "gossip": "127.0.0.1:0", "peer": "127.0.0.1:0", "management": "127.0.0.1:0", "metrics": "127.0.0.1:0",
	"tls-listen": "none", "management-tls": "none", "metrics-tls": "none", "advertise": "", "seeds": "", "expect": "1",
	"stomp-listen": "127.0.0.1:0", "mqtt-listen": "127.0.0.1:0", "web-stomp-listen": "127.0.0.1:0", "web-mqtt-listen": "127.0.0.1:0",
	"stomp-tls-listen": "none", "mqtt-tls-listen": "none", "web-stomp-tls-listen": "none", "web-mqtt-tls-listen": "none",
	"stream-listen": "127.0.0.1:0", "stream-tls-listen": "none", "web-amqp-listen": "127.0.0.1:0", "web-amqp-tls-listen": "none",
	"traces": "", "log-syslog": "false", "stall-timeout": "10m", "data": "data", "pid-file": "", "log-dir": "", "log-file": "",
}

// trial is one test configuration: flags, plus configuration file lines for the settings that have no flag.
type trial struct{ flags, lines map[string]string }

func (c trial) check() (*Settings, error) {
	var flags, lines []string
	for flag, value := range c.flags {
		flags = append(flags, "--"+flag+"="+value)
	}
	for key, value := range c.lines {
		lines = append(lines, conf.Format(key, value))
	}
	s, err := with(lines...).load(flags...)
	if err != nil {
		return nil, err
	}
	return s, s.Check()
}

func startAndStop(ctx context.Context, s *Settings) error {
	log, err := s.OpenLogs(io.Discard, io.Discard)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	cfg := s.Node
	cfg.World.Segments = 1 << 20
	cfg.StopTimeout = 3 * time.Minute // the default can be too short on a loaded machine
	cfg.Logger, cfg.Log, cfg.World.Ready = log.Logger(), log, func(*node.Node) { cancel() }
	err = node.Run(ctx, cfg)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = errors.Join(err, errors.New("the node did not become ready"))
	}
	return errors.Join(err, log.Close())
}

func TestConfigCheckRejectsInvalidSettings(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := errors.Join(os.WriteFile("file", nil, 0o600), os.Symlink("missing", "link")); err != nil {
		t.Fatal(err)
	}
	const secret = "secret=0123456789abcdef "
	for flags, want := range map[string]string{
		"heartbeat=86400":                          "--heartbeat: 86400 seconds is above",
		"frame-max=100":                            "--frame-max: 100 is out of range",
		"max-message-size=1GiB":                    "--max-message-size: 1073741824 bytes is above",
		"default-prefetch=65536":                   "--default-prefetch: 65536 is above",
		"replicas=100":                             "--replicas: 100 is above",
		"groups-per-node=1000000":                  "--groups-per-node: 1000000 is above",
		"stall-timeout=1ms":                        "--stall-timeout: 1ms is below",
		"management-prefix=rabbit":                 "path prefix",
		"name=a/b":                                 "is not a valid node name",
		"expect=3":                                 "needs seeds",
		"seeds=127.0.0.1:x":                        `invalid port "x"`,
		"secret=short":                             "at least 16",
		"gossip=7946":                              "--gossip: cannot listen on 7946",
		"peer=127.0.0.1:99999":                     "--peer: cannot listen",
		"peer=:0":                                  "not a loopback address",
		secret + "advertise=127.0.0.1:x":           `invalid port "x"`,
		secret + "advertise=::1 gossip=0.0.0.0:1":  "--gossip: address 0.0.0.0:1 accepts only IPv4, but this node advertises ::1; use :1",
		secret + "advertise=::1 peer=0.0.0.0:1":    "--peer: address 0.0.0.0:1 accepts only IPv4, but this node advertises ::1; use :1",
		secret + "cluster-cert=file":               "must be set together",
		"listen=5672 metrics=127.0.0.1:5672":       "--metrics: address 127.0.0.1:5672 is also used by --listen",
		"listen=5672,5672":                         "--listen: address :5672 is also used by this setting's other address :5672;",
		"listen=5672,127.0.0.1:5672":               "--listen: address 127.0.0.1:5672 is also used by this setting's other address :5672;",
		"tls-listen=0 tls-cert=file tls-key=file":  "--tls-listen: cannot set up TLS: ",
		"management-tls=127.0.0.1:0":               "--management-tls: cannot set up TLS: ",
		"metrics-tls=127.0.0.1:0":                  "--metrics-tls: cannot set up TLS: ",
		"data=file/data":                           "data directory file/data",
		"data=link":                                "link to missing",
		"log-file=new/" + strings.Repeat("x", 256): "file name too long",
		"data=/proc/warren/data":                   "data directory /proc/warren/data",
		"log-dir=file":                             "log file file/n.log",
		"definitions=missing.json":                 "definitions: missing.json",
		"definitions=https://":                     "definitions: invalid URL",

		"listen=5672 mqtt-listen=5672":                                          "rabbitmq_mqtt cannot start: --mqtt-listen: address :5672 is also used by --listen",
		"stomp-listen=1883 mqtt-listen=1883":                                    "--mqtt-listen: address :1883 is also used by --stomp-listen",
		"management=15674 web-stomp-listen= enabled-plugins=rabbitmq_web_stomp": "address :15674 is also used by",
		"stomp-tls-listen=127.0.0.1:0":                                          "--stomp-tls-listen: cannot set up TLS: ",
		"mqtt-prefetch=0":                                                       "mqtt.prefetch is 0",
		"web-mqtt-path=ws":                                                      "must start with a slash",
		"websocket-origins=example.org":                                         `websocket.allow_origins: invalid origin "example.org"`,
		"enabled-plugins=rabbitmq_mqt":                                          `--enabled-plugins: unknown plugin "rabbitmq_mqt"`,

		"log-syslog=true log-syslog-transport=tls log-syslog-ca=file": "log.syslog: ",
	} {
		c := trial{flags: maps.Clone(isolated)}
		for flag := range strings.FieldsSeq(flags) {
			name, value, _ := strings.Cut(flag, "=")
			c.flags[name] = value
		}
		if _, err := c.check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", flags, err, want)
		}
	}
}

func TestConfigCheckParsesDefinitionsTheSameWayAsImport(t *testing.T) {
	for text, valid := range map[string]bool{"{}": true, "": true, "\ufeff {}": true, "\xff\xfe{\x00}\x00": true, "{": false, "[]": false} {
		s, err := machine{files: map[string]string{"/d.json": text}}.load("--definitions", "/d.json")
		if err != nil {
			t.Fatal(err)
		}
		if err := s.checkDefinitions(); (err == nil) != valid {
			t.Errorf("%q: %v, want valid = %v", text, err, valid)
		}
	}
}
