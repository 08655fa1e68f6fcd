package management

import (
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/spec"
)

// deprecatedRoutes maps each deprecated route to its replacement.
var deprecatedRoutes = map[string]string{
	"POST /api/warren/nodes/{node}/collection": "POST /api/warren/nodes/{node}/gc",
}

// MarshalJSON encodes each renamed field under both its deprecated name and its current name.
func (r Remains) MarshalJSON() ([]byte, error) {
	type plain Remains
	return api.MarshalRenamed(plain(r))
}

func (j clusterJSON) MarshalJSON() ([]byte, error) {
	type plain clusterJSON
	return api.MarshalRenamed(plain(j))
}

func (j clusterNodeJSON) MarshalJSON() ([]byte, error) {
	type plain clusterNodeJSON
	return api.MarshalRenamed(plain(j))
}

func (g groupJSON) MarshalJSON() ([]byte, error) {
	type plain groupJSON
	return api.MarshalRenamed(plain(g))
}

func (r groupReplicaJSON) MarshalJSON() ([]byte, error) {
	type plain groupReplicaJSON
	return api.MarshalRenamed(plain(r))
}

func (j stuckJSON) MarshalJSON() ([]byte, error) {
	type plain stuckJSON
	return api.MarshalRenamed(plain(j))
}

// Unfit is the reason for rejecting invalid input.
//
// Deprecated: Use [spec.InvalidError].
type Unfit = spec.InvalidError

// NoTracer explains why the plugin rabbitmq_tracing is not available.
//
// Deprecated: Use [spec.NoTracer].
const NoTracer = spec.NoTracer

// Door is the former name of Dialer.
//
// Deprecated: Use [Dialer].
type Door = Dialer

// Caller identifies the sender of a request.
//
// Deprecated: No function of this package takes or returns a Caller.
type Caller struct {
	From string // the client's address
}

// Deprecated: Use LocalView.
type Sight = LocalView

// Deprecated: Use Provisioned.
type Made = Provisioned

// Deprecated: Use AdminCommand.
type Order = AdminCommand

// Deprecated: Use MatchesNodeName.
func IsCalled(node, name string) bool { return MatchesNodeName(node, name) }

// Deprecated: Use ErrNodeRunning.
var ErrRuns = ErrNodeRunning
