package management

import (
	"context"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/nodequery"
)

// warningOfSilentNodes returns a client for queries about connections and what they hold. Only a connection's own node knows of it, so the
// caller is warned of every node that did not respond, unless the query has found the one connection that it names.
func warningOfSilentNodes(peers nodequery.Client, nodes api.NodeSet) nodequery.Client {
	peers.Responded = func(ctx context.Context, req *nodequery.Request, responses []nodequery.Response) {
		var namesConnection bool
		switch req.Kind {
		case nodequery.Connections, nodequery.Channels, nodequery.Sessions, nodequery.StreamClients:
			namesConnection = req.Name != ""
		case nodequery.Consumers:
		default:
			return
		}
		silent := slices.Clone(nodes.Names())
		for _, r := range responses {
			if namesConnection && len(r.JSON) > 0 {
				return
			}
			silent = slices.DeleteFunc(silent, func(name string) bool { return name == r.Node })
		}
		if len(silent) > 0 { // warrenctl reads the names after the colon
			api.Warn(ctx, "connections were not listed or closed on nodes that are stopped or did not respond in time: "+strings.Join(silent, ", "))
		}
	}
	return peers
}
