package node

import (
	"errors"
	"fmt"

	"github.com/warrenmq/warren/cmd/control"
)

// ErrReload is returned by Run after the node has stopped for start_app. The caller must run the node again, with the configuration
// that Reload.Reread has read.
var ErrReload = errors.New("the node stopped to apply a changed configuration")

// Reload connects start_app to the program that reads the configuration. With the zero value, start_app only ends maintenance mode.
type Reload struct {
	// Reread reads and validates the configuration. It sets Restarting if the configuration differs from that of the running node.
	Reread func() (control.Reload, error)
	// Trial makes Run release the data directory and the ports after a failed start, so that the caller can use the previous configuration.
	Trial bool
	// Failure is the error of such a failed start. If it is set, the node starts in maintenance mode, and start_app reports the error.
	Failure string
}

func (n *Node) rereadConfig() (control.Reload, error) {
	if n.cfg.Reload.Reread == nil {
		return control.Reload{}, nil
	}
	result, err := n.cfg.Reload.Reread()
	if err != nil {
		return result, fmt.Errorf("the configuration is invalid, so the node stays in maintenance mode with the previous one; "+
			"correct it and repeat start_app, or run revive: %w", err)
	}
	result.Restarting = result.Restarting || n.endpoints.Plugins.ChangedOffline()
	return result, nil
}

// undoStart stops the components and releases the resources after a failed start.
func (n *Node) undoStart(p *parts, cause error) error {
	if err := p.stopAll(n.cfg.StopTimeout); err != nil {
		return errors.Join(cause, n.abandonStop(p, err))
	}
	return errors.Join(cause, n.close())
}
