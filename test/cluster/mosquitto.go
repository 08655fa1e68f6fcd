package cluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/warrenmq/warren/test/ports"
)

const mosquittoConfig = `listener %s 127.0.0.1
allow_anonymous true
log_dest stderr
`

// RunMosquitto starts Debian's Mosquitto and returns a single-node Set. The node has only an MQTT address.
func RunMosquitto(ctx context.Context) (*Set, error) {
	return runSet("mosquitto", func(s *Set) error { return s.startMosquitto(ctx) })
}

func (s *Set) startMosquitto(ctx context.Context) error {
	addr, err := ports.Address()
	if err != nil {
		return err
	}
	config := fmt.Sprintf(mosquittoConfig, port(addr))
	if os.Getuid() == 0 { // keep Mosquitto running as root: switching users would clear Pdeathsig, so it could outlive the test
		config += "user root\n"
	}
	base := filepath.Join(s.Dir, "mosquitto")
	if err := os.WriteFile(base+".conf", []byte(config), 0o644); err != nil {
		return fmt.Errorf("write Mosquitto's configuration: %w", err)
	}
	log, err := newLines(base + ".log")
	if err != nil {
		return err
	}
	s.Nodes = []*Node{{
		Name: "mosquitto", Protocols: Protocols{MQTT: addr}, Dir: s.Dir, Log: log, readyLine: " running",
		argv: []string{"/usr/sbin/mosquitto", "-c", base + ".conf"}, env: os.Environ(),
	}}
	return s.Start(ctx)
}
