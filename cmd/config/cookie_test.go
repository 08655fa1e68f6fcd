package config

import (
	"strings"
	"testing"
)

// onePod has the discovery settings that RabbitMQ's cluster operator writes for one replica.
const onePod = "cluster_formation.peer_discovery_backend = k8s\ncluster_formation.target_cluster_size_hint = 1\n"

func TestCookieFileAsTheClusterSecret(t *testing.T) {
	const (
		cookie, own = "0123456789abcdefghijklmnopqrstuv", "another secret of 16 bytes"
		listed      = "cluster_formation.classic_config.nodes.1 = rabbit@a\ncluster_formation.classic_config.nodes.2 = rabbit@b"
		missing     = "no cluster secret is set"
	)
	for name, c := range map[string]struct {
		host
		want, warning string
	}{
		"one pod":                     {host: host{image: shellImage, conf: onePod, cookie: cookie + "\n"}, want: cookie},
		"listed nodes":                {host: host{conf: listed, cookie: cookie}, want: cookie, warning: "must be the same on all nodes"},
		"node that joins by command":  {host: host{image: shellImage, cookie: cookie}, want: cookie},
		"another secret":              {host: host{image: shellImage, conf: onePod + "secret = " + own, cookie: cookie}, want: own},
		"RabbitMQ on the same host":   {host: host{cookie: cookie}},
		"upgraded container":          {host: host{image: shellImage, files: "warren/node.json", cookie: cookie}, warning: "is not used"},
		"cluster on loopback":         {host: host{flags: "--seeds localhost:7950 --expect 3", cookie: cookie}},
		"cluster with a seed file":    {host: host{flags: "--seeds file:/seeds --expect 3", cookie: cookie}},
		"gossip on loopback":          {host: host{flags: "--seeds me:7950 --gossip 127.0.0.1:7951", cookie: cookie}},
		"no network":                  {host: host{conf: onePod, cookie: cookie, offline: true}, warning: "only loopback"},
		"short cookie":                {host: host{conf: onePod, cookie: "short"}, warning: "too short"},
		"listed nodes without secret": {host: host{conf: listed}, warning: missing},
		"pods without secret":         {host: host{conf: onePod, variables: "K8S_SERVICE_NAME=nodes"}, warning: missing},
	} {
		t.Run(name, func(t *testing.T) {
			s, _, err := c.load(t)
			if err != nil || s.Node.Secret != c.want || !mentions(strings.Join(s.Warnings, "\n"), c.warning) {
				t.Errorf("got the secret %q, %q, %v; want %q and the warning %q", s.Node.Secret, s.Warnings, err, c.want, c.warning)
			}
			if onLoopback := strings.HasPrefix(s.Node.Gossip, "127."); onLoopback != (c.want == "") {
				t.Errorf("gossip listens on %s", s.Node.Gossip)
			}
		})
	}
}
