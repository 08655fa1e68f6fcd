package runner

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/cluster/peer/memconn"
	"github.com/warrenmq/warren/cmd/plugins"
)

// fixture is a node with three ports. Each port's handler keeps connections open until the handler is stopped.
type fixture struct {
	*testing.T
	*Runner
	cfg     Config
	network *memconn.Network
}

const mqttPort, webMQTTPort, stompPort = "n:1883", "n:15675", "n:61613"

func run(t *testing.T, test func(f *fixture)) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		logger, network := slog.New(slog.DiscardHandler), memconn.New()
		server, err := listener.NewServer(listener.Config{Logger: logger})
		if err != nil {
			t.Fatal(err)
		}
		handle := func(ctx context.Context, c *listener.Conn) { c.LoggedIn(); <-ctx.Done() }
		serve := func(ctx context.Context, e listener.Endpoint) error { return server.Serve(ctx, handle, e) }
		f := &fixture{T: t, network: network, cfg: Config{
			Dir: dir, Listen: network.Listen, Logger: logger,
			Ports: []Port{
				{Plugin: plugins.MQTT, Addresses: mqttPort, When: IfNamed, Serve: serve},
				{Plugin: plugins.WebMQTT, Addresses: webMQTTPort, Serve: serve},
				{Plugin: plugins.STOMP, Addresses: stompPort, Serve: serve},
			},
			Mounts: []Mount{{plugins.MQTT, "/ws/mqtt", func() (*listener.WebSocket, error) { return server.NewWebSocket(handle, listener.WebSocketOptions{}) }}},
		}}
		defer f.stop()
		test(f)
	})
}

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) stop() {
	if f.Runner != nil {
		f.must(f.Close())
	}
}

func (f *fixture) restart() {
	f.Helper()
	f.stop()
	var err error
	f.Runner, err = Open(f.cfg)
	f.must(err)
	f.must(f.Start())
}

func (f *fixture) enable(names ...string) error {
	_, err := f.Change(plugins.Change{Enable: names})
	return err
}

func (f *fixture) disable(names ...string) {
	_, err := f.Change(plugins.Change{Disable: names})
	f.must(err)
}

func (f *fixture) dial(addr string) (net.Conn, error) {
	return f.network.Dialer("client")(f.Context(), addr)
}

// want checks which ports accept clients. It also checks the status of a plain HTTP request to the WebSocket path.
func (f *fixture) want(status int, ports ...string) {
	f.Helper()
	var open []string
	for _, p := range f.cfg.Ports {
		if c, err := f.dial(p.Addresses); err == nil {
			open = append(open, p.Addresses)
			c.Close()
		}
	}
	w := httptest.NewRecorder()
	f.Handler(nil).ServeHTTP(w, httptest.NewRequest("GET", "/ws/mqtt", nil))
	if got, want := strings.Join(open, " "), strings.Join(ports, " "); got != want || w.Code != status {
		f.Errorf("open ports %q and status %d (%s), want %q and %d", got, w.Code, w.Body, want, status)
	}
}

const mounted = http.StatusUpgradeRequired

func TestEnablingOrDisablingAPluginAppliesImmediatelyAndSurvivesARestart(t *testing.T) {
	run(t, func(f *fixture) {
		f.cfg.Configured = map[string]string{plugins.STOMP: "a key"}
		f.restart()
		f.want(http.StatusNotFound, stompPort)
		f.must(f.enable(plugins.WebMQTT))
		f.want(mounted, mqttPort, webMQTTPort, stompPort)

		c, err := f.dial(stompPort)
		f.must(err)
		defer c.Close()
		synctest.Wait()
		f.disable(plugins.STOMP)
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			f.Errorf("a connection of a disabled plugin: %v", err)
		}
		f.want(mounted, mqttPort, webMQTTPort)
		f.restart()
		f.want(mounted, mqttPort, webMQTTPort)
		f.disable(plugins.MQTT)
		f.want(http.StatusNotFound)
	})
}

func TestConfiguringAListenerDoesNotAlsoOpenTheDefaultPort(t *testing.T) {
	run(t, func(f *fixture) {
		f.cfg.Configured = map[string]string{plugins.WebMQTT: "a key"}
		f.restart()
		f.want(mounted, webMQTTPort)
		f.must(f.enable(plugins.MQTT))
		f.want(mounted, mqttPort, webMQTTPort)

		f.cfg.Ports[0].When = IfNamedInConfiguration
		f.restart()
		f.want(mounted, webMQTTPort)
	})
}

func TestAFailedCommandChangesNothing(t *testing.T) {
	run(t, func(f *fixture) {
		f.cfg.Configured = map[string]string{plugins.STOMP: "a key"}
		f.restart()
		busy, err := f.network.Listen(webMQTTPort)
		f.must(err)
		if _, err := f.Change(plugins.Change{Enable: []string{plugins.WebMQTT}, Replace: true}); err == nil || !strings.Contains(err.Error(), webMQTTPort) {
			f.Errorf("with a busy port: %v", err)
		}
		f.must(busy.Close())
		f.want(http.StatusNotFound, stompPort)
		f.restart()
		f.want(http.StatusNotFound, stompPort)

		f.must(os.RemoveAll(f.cfg.Dir))
		if err := f.enable(plugins.MQTT); !errors.Is(err, os.ErrNotExist) {
			f.Errorf("without a data directory: %v", err)
		}
		f.want(http.StatusNotFound, stompPort)
	})
}

func TestPluginFailureAbortsStartupOnlyIfPluginIsRequired(t *testing.T) {
	run(t, func(f *fixture) {
		f.cfg.Named, f.cfg.Configured = []string{plugins.WebMQTT}, map[string]string{plugins.WebMQTT: "a file", plugins.STOMP: "a key"}
		busy, err := f.network.Listen(mqttPort)
		f.must(err)
		required := f.cfg
		required.Required = []string{plugins.WebMQTT}
		if _, err := Open(required); err == nil {
			f.Fatal("the node started without a required plugin")
		}
		f.restart()
		f.must(busy.Close())
		f.want(http.StatusServiceUnavailable, stompPort)
		if s := f.Status(); len(s.Running) != 1 || len(s.Failures) != 2 {
			f.Errorf("status %+v", s)
		}
		f.must(f.enable(plugins.WebMQTT))
		f.want(mounted, mqttPort, webMQTTPort, stompPort)
	})
}

func TestEnablingAPluginOpensNoPortUntilSuspendedListenersResume(t *testing.T) {
	run(t, func(f *fixture) {
		f.restart()
		f.must(errors.Join(f.enable(plugins.STOMP), f.Suspend(), f.enable(plugins.MQTT)))
		f.want(http.StatusServiceUnavailable)
		f.must(f.Resume())
		f.want(mounted, mqttPort, stompPort)
	})
}

func TestPluginChangesSavedDuringStartupTakeEffect(t *testing.T) {
	run(t, func(f *fixture) {
		var err error
		f.Runner, err = Open(f.cfg)
		f.must(err)
		f.must(plugins.Choices{Enabled: []string{plugins.STOMP}}.Save(f.cfg.Dir))
		f.must(f.Start())
		f.want(http.StatusNotFound, stompPort)
	})
}
