package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// ProsodyOptions describes an XMPP server on loopback.
type ProsodyOptions struct {
	ClientPort, ComponentPort string
	Users                     []string // accounts at localhost; the password equals the user name
	Components                string   // Component sections for Prosody's configuration file
}

const prosodyConfig = `run_as_root = true
data_path = %[1]q
certificates = %[1]q
log = { info = "*console" }
interfaces = { "127.0.0.1" }
component_interfaces = { "127.0.0.1" }
c2s_ports = { %s }
component_ports = { %s }
c2s_require_encryption = false
authentication = "internal_plain"
modules_enabled = { "roster", "saslauth", "disco" }
modules_disabled = { "s2s", "s2s_auth_certs", "offline" }
VirtualHost "localhost"
%s
`

// RunProsody starts Debian's Prosody as the only node of a Set.
func RunProsody(ctx context.Context, o ProsodyOptions) (*Set, error) {
	return runSet("prosody", func(s *Set) error { return s.startProsody(ctx, o) })
}

func (s *Set) startProsody(ctx context.Context, o ProsodyOptions) error {
	config, accounts := filepath.Join(s.Dir, "prosody.cfg.lua"), filepath.Join(s.Dir, "localhost", "accounts")
	err := errors.Join(os.MkdirAll(accounts, 0o755), os.WriteFile(config, fmt.Appendf(nil, prosodyConfig, s.Dir, o.ClientPort, o.ComponentPort, o.Components), 0o644))
	for _, user := range o.Users {
		err = errors.Join(err, os.WriteFile(filepath.Join(accounts, user+".dat"), fmt.Appendf(nil, "return { password = %q }\n", user), 0o644))
	}
	if err != nil {
		return fmt.Errorf("write Prosody's files: %w", err)
	}
	log, err := newLines(filepath.Join(s.Dir, "prosody.log"))
	if err != nil {
		return err
	}
	s.Nodes = []*Node{{
		Name: "prosody", Dir: s.Dir, Log: log, readyLine: "Activated service 'c2s'",
		argv: []string{"prosody", "-F", "--config", config}, env: os.Environ(),
	}}
	return s.Start(ctx)
}
