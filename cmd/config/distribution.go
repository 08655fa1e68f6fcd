package config

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
)

// distribution holds RabbitMQ's restrictions on the traffic between nodes.
type distribution struct {
	address netip.Addr
	// tlsSource is the variable whose Erlang arguments ask for TLS between nodes.
	tlsSource string
}

func (d *distribution) rows() []Setting {
	return []Setting{{Keys: "distribution.listener.interface", Flag: "cluster-interface", Value: parsed(&d.address, "address", ipAddress),
		Meaning: "IP address for gossip and peer, if those would otherwise listen on all addresses."}}
}

func ipAddress(s string) (netip.Addr, error) {
	address, err := netip.ParseAddr(s)
	if err != nil && s != "" {
		return address, fmt.Errorf("%q is not an IP address", s)
	}
	return address, nil
}

// completeDistribution applies the restrictions to the gossip and peer listeners.
func (s *Settings) completeDistribution() (errs error) {
	d, given := &s.distribution, s.row("cluster-interface")
	if d.tlsSource != "" && s.Node.Secret != "" && s.Node.PeerFiles.Cert == "" {
		s.refusals.add(refusal{d.tlsSource, "proto_dist", "asks for certificates between nodes, but here the cluster secret alone would admit a node",
			"set cluster_cert, cluster_key and cluster_ca"})
	}
	if !d.address.IsValid() || d.address == netip.IPv6Unspecified() {
		return nil
	}
	for _, row := range []*Setting{s.row("gossip"), s.row("peer")} {
		switch host, port, err := net.SplitHostPort(row.Value.String()); {
		case err != nil, host == d.address.String(): // Check reports an invalid address
		case d.address.IsUnspecified() && host != "":
		case host == "" || net.ParseIP(host).IsUnspecified(), row.source == "default" && d.address.IsLoopback():
			errs = errors.Join(errs, row.set(net.JoinHostPort(d.address.String(), port), given.source, given.setAs))
		default:
			s.warn("%s: %s does not apply to %s, which listens only on %s", given.source, given.setAs, row.Key(), host)
		}
	}
	return errs
}
