//go:build system

package mqtt

import (
	"context"
	"crypto/tls"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/compat/transcript"
	"github.com/warrenmq/warren/test/ports"
)

var record = flag.String("record", "", "record the transcripts of Mosquitto and of the RabbitMQ that conda-forge installed in this `directory`")

// startContext returns a context with a timeout for starting a broker. Time spent building Warren does not count toward the timeout.
func startContext(t *testing.T) (context.Context, context.CancelFunc) {
	if *record == "" {
		if _, err := cluster.Binary(); err != nil {
			t.Fatal(err)
		}
	}
	return context.WithTimeout(t.Context(), transcript.ScenarioTimeout)
}

type scenario struct {
	name      string
	versions  []string      // MQTT versions to test; the default is 5.0
	steps     string        // see script.play
	run       func(*script) // runs after the steps
	exclusive bool
}

var (
	allVersions = []string{"3.1", "3.1.1", "5.0"}
	oldAndNew   = []string{"3.1.1", "5.0"}
	old         = []string{"3.1.1"}
)

func rabbitMQScenarios() []scenario {
	return slices.Concat(connectionScenarios(), accessScenarios(), sessionScenarios(), messageScenarios(), conversionScenarios())
}

func mosquittoScenarios() []scenario {
	return slices.Concat(qos2Scenarios(), sharedScenarios(), topicScenarios(), resumeScenarios(), validationScenarios())
}

// TestScenarios runs on three nodes with the default settings.
func TestScenarios(t *testing.T) {
	t.Parallel()
	start := func(t *testing.T, run func(context.Context) (*cluster.Set, error)) []*cluster.Node {
		ctx, cancel := startContext(t)
		defer cancel()
		set, err := run(ctx)
		if err != nil {
			t.Fatal(err)
		}
		transcript.CloseAfter(t, set)
		return set.Nodes
	}
	var warren []*cluster.Node
	if *record == "" {
		ctx, cancel := startContext(t)
		defer cancel()
		warren = transcript.StartBroker(ctx, t, "")
	}
	for _, reference := range []struct {
		name      string
		run       func(context.Context) (*cluster.Set, error)
		scenarios []scenario
	}{
		{"rabbitmq-4.2", func(ctx context.Context) (*cluster.Set, error) { return runRabbitMQ(ctx, "") }, rabbitMQScenarios()},
		{"mosquitto-2.0", cluster.RunMosquitto, mosquittoScenarios()},
	} {
		t.Run(reference.name, func(t *testing.T) {
			t.Parallel()
			nodes := warren
			if *record != "" {
				nodes = start(t, reference.run)
			}
			replay(t, reference.name, nodes, nil, reference.scenarios)
		})
	}
}

// secureListener holds a TLS listener and the CA that signs client certificates.
type secureListener struct {
	address string
	ca      *tlstest.CA
}

func (l *secureListener) config(t *testing.T, name string) *tls.Config {
	return &tls.Config{ServerName: "localhost", RootCAs: l.ca.Roots(), Certificates: []tls.Certificate{l.ca.Sign(t, name)}}
}

// TestSettings runs MQTT scenarios on a single node with a non-default configuration (changedSettings).
func TestSettings(t *testing.T) {
	t.Parallel()
	ctx, cancel := startContext(t)
	defer cancel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	addresses, err := ports.Addresses(2)
	check(err)
	dir, secure := t.TempDir(), &secureListener{address: addresses[0], ca: tlstest.NewCA(t)}
	files := tlsfiles.Files{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem"), CA: filepath.Join(dir, "ca.pem")}
	secure.ca.Write(t, files, "server", time.Now())
	config := changedSettings + fmt.Sprintf("mqtt.listeners.ssl.default = %s\nssl_options.certfile = %s\nssl_options.keyfile = %s\nssl_options.cacertfile = %s\n",
		secure.address, files.Cert, files.Key, files.CA)

	var set *cluster.Set
	if *record != "" {
		set, err = runRabbitMQ(ctx, config)
		check(err)
		transcript.CloseAfter(t, set)
	} else {
		file := filepath.Join(dir, "rabbitmq.conf")
		check(os.WriteFile(file, []byte(config+"mqtt.listeners.tcp.default = "+addresses[1]+"\n"), 0o644))
		w, err := cluster.New(cluster.Options{Size: 1, Args: []string{"--config", file}})
		check(err)
		set, w.Nodes[0].MQTT = &w.Set, addresses[1]
		transcript.CloseAfter(t, set)
		check(w.Serve(ctx))
	}
	replay(t, "rabbitmq-4.2-settings", set.Nodes, secure, settingScenarios())
}

func runRabbitMQ(ctx context.Context, config string) (*cluster.Set, error) {
	plugins := []string{"rabbitmq_management", "rabbitmq_mqtt", "rabbitmq_stomp"}
	return cluster.RunRabbitMQWith(ctx, cluster.RabbitMQOptions{Size: 1, Prefix: *record, Plugins: plugins, Config: config})
}

// replay runs each scenario once for each of its MQTT versions.
func replay(t *testing.T, reference string, nodes []*cluster.Node, secure *secureListener, scenarios []scenario) {
	var all []transcript.Scenario
	for _, sc := range scenarios {
		if sc.versions == nil {
			sc.versions = []string{"5.0"}
		}
		for _, version := range sc.versions {
			next := transcript.Scenario{Name: sc.name + " in " + version, Exclusive: sc.exclusive, Run: func(base *transcript.Script) {
				s := &script{Script: base, version: version, secure: secure, peers: map[string]*peer{}, sessions: map[string]*packetIDs{}}
				s.play(sc.steps)
				if sc.run != nil {
					sc.run(s)
				}
			}}
			for _, d := range differences[sc.name] {
				if strings.HasPrefix(version, d.version) {
					next.Differences = append(next.Differences, transcript.Difference{Reason: d.reason, Reference: d.reference, Warren: d.warren})
				}
			}
			all = append(all, next)
		}
	}
	transcript.Suite{
		Name: reference[:1], File: "testdata/" + reference + ".txt", Command: "make mqtt-record", Record: *record != "", Placeholder: "~",
	}.Run(t, nodes, all)
}
