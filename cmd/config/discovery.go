package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/conf"
)

const discoveryBackend = "cluster_formation.peer_discovery_backend"

// namedInFiles lists the peer discovery backends that take a static node list from the configuration. The node list also determines the
// cluster size.
const namedInFiles = "classic_config classic config rabbit_peer_discovery_classic_config"

// discovery returns the line that selects or implies external peer discovery. If there is no such line, it returns the zero Setting.
func discovery(settings []conf.Setting) (asked conf.Setting) {
	for _, line := range settings {
		switch line.Key {
		case discoveryBackend:
			if !slices.Contains(strings.Fields(namedInFiles), line.Value) {
				return line
			}
		case "cluster_formation.dns.hostname", "cluster_formation.k8s.service_name":
			asked = line
		}
	}
	return asked
}

// inKubernetes lists the names of the Kubernetes backend. Warren finds pods through the headless service's DNS name,
// not through the Kubernetes API.
const inKubernetes = "k8s kubernetes rabbit_peer_discovery_k8s"

func (s *Settings) findsPods() bool {
	return slices.Contains(strings.Fields(inKubernetes), s.discovery.Value)
}

// checkDiscovery rejects discovery settings that would make each node form its own cluster or wait forever.
func (s *Settings) checkDiscovery() error {
	var lacks string
	switch {
	case s.discovery.Key == "":
		return nil
	case !s.isSet("expect"):
		lacks = "cluster_formation.target_cluster_size_hint; set it to the number of nodes that form the cluster, or each node will form its own cluster"
	case s.Node.Expect > 1 && len(s.Node.Seeds) == 0:
		lacks = "seeds to find the other nodes; set seeds to an address such as rabbitmq-headless:" + gossipPort
	default:
		return nil
	}
	return fmt.Errorf("%s: %s = %s needs %s", s.discovery.Place(), s.discovery.Key, s.discovery.Value, lacks)
}

// joins keeps a node from forming a cluster if it has seeds but no expected cluster size. Such a node would otherwise form a separate
// cluster whenever its seeds were unreachable at startup.
func (s *Settings) joins() {
	if len(s.Node.Seeds) > 0 && !s.isSet("expect") {
		s.Node.Expect = 0
	}
}
