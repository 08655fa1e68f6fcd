// Package abort lets nodetest stop a node without the steps that need other nodes.
package abort

import "errors"

// ErrAborted is a cause for canceling the context of node.Run. The node then transfers no leadership before it stops.
var ErrAborted = errors.New("the node was aborted")
