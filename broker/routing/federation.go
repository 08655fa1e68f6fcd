package routing

import "github.com/warrenmq/warren/broker/topology"

// federationUpstream routes like a fanout exchange, but prevents loops. It drops a message that has reached the hop limit or has already
// passed through the downstream cluster's virtual host.
type federationUpstream struct {
	fanout
	maxHops        int64
	cluster, vhost string
	named          bool // whether the federation link named its downstream; RabbitMQ before 3.8.9 omits the name
}

func newFederationUpstream(def *topology.Exchange) *federationUpstream {
	cluster, hasCluster := def.Arguments[topology.DownstreamName].(string)
	vhost, hasVHost := def.Arguments[topology.DownstreamVHost].(string)
	maxHops, _ := topology.Integer(def.Arguments[topology.MaxHops])
	return &federationUpstream{maxHops: maxHops, cluster: cluster, vhost: vhost, named: hasCluster && hasVHost}
}

func (f *federationUpstream) match(w *walk) {
	hops, federated := w.readHeaders()[topology.ReceivedFrom].([]any)
	if federated && (int64(len(hops)) >= f.maxHops || (f.named && topology.Visited(hops, f.cluster, f.vhost))) {
		return
	}
	f.fanout.match(w)
}
