package federation

import (
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

// rewrite addresses a message to the local exchange and adds an entry to its x-received-from header. It skips messages that have reached
// the hop limit or have already passed through this downstream.
func (x *exchangeLink) rewrite(m *forward.Message) error {
	p, err := x.splitProperties(m)
	if err != nil {
		return err
	}
	if hops, ok := header(&p, topology.ReceivedFrom).([]any); ok &&
		(len(hops) >= int(x.link.Upstream.MaxHops) || topology.Visited(hops, x.localCluster, x.link.VHost)) {
		return forward.ErrSkip
	}
	hop := []wire.Entry{stringEntry("uri", x.uri.String()), stringEntry("exchange", x.link.Name), boolEntry("redelivered", m.Redelivered)}
	if x.upstreamCluster != "" {
		hop = append(hop, stringEntry("cluster-name", x.upstreamCluster))
	}
	if err := forward.PrependTable(&p, topology.ReceivedFrom, append(hop, stringEntry("vhost", x.upstreamVHost))); err != nil {
		return err
	}
	m.Exchange = x.link.Name
	m.Properties, err = p.Join(nil)
	return err
}

// splitProperties splits a message's properties into fields. It drops user-id unless the upstream is trusted.
func (e *endpoints) splitProperties(m *forward.Message) (wire.PropertyPieces, error) {
	p, err := wire.SplitProperties(m.Properties)
	if err != nil || e.link.Upstream.TrustUserID {
		return p, err
	}
	return wire.SplitProperties(forward.SetProperty(m.Properties, wire.HasUserID, nil))
}

// header returns the value of a header, or nil if it is missing.
func header(p *wire.PropertyPieces, key string) any {
	for _, h := range p.Headers {
		if h.Key == key {
			value, _ := wire.ParseValue(h.Value)
			return value
		}
	}
	return nil
}

func stringEntry(key, value string) wire.Entry {
	return wire.Entry{Key: key, Value: wire.AppendLongstr(nil, value)}
}

func boolEntry(key string, value bool) wire.Entry {
	if value {
		return wire.Entry{Key: key, Value: []byte{'t', 1}}
	}
	return wire.Entry{Key: key, Value: []byte{'t', 0}}
}
