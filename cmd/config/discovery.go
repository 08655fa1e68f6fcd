package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/conf"
)

// namedInFiles are the values of cluster_formation.peer_discovery_backend with which a file itself
// names the cluster's nodes, and so counts them.
const namedInFiles = "classic_config classic config rabbit_peer_discovery_classic_config"

// discovery is the line that leaves it to others to name the nodes; without a key there is none.
func discovery(settings []conf.Setting) (asked conf.Setting) {
	for _, line := range settings {
		switch line.Key {
		case "cluster_formation.peer_discovery_backend":
			if !slices.Contains(strings.Fields(namedInFiles), line.Value) {
				return line
			}
		case "cluster_formation.dns.hostname", "cluster_formation.k8s.service_name":
			asked = line
		}
	}
	return asked
}

// inKubernetes are the values with which pods find each other: by the name of their headless service, as they do
// here, not by what Kubernetes says of them.
const inKubernetes = "k8s kubernetes rabbit_peer_discovery_k8s"

func (s *Settings) findsPods() bool {
	return slices.Contains(strings.Fields(inKubernetes), s.discovery.Value)
}

// discovers refuses discovery that would leave each node with a cluster of its own, or waiting for ever.
func (s *Settings) discovers() error {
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

// joins lets a node that knows of others, and not how many begin a cluster, only ever join theirs: one
// that cannot reach them at its start would begin a cluster of its own, and stay apart.
func (s *Settings) joins() {
	if len(s.Node.Seeds) > 0 && !s.isSet("expect") {
		s.Node.Expect = 0
	}
}
