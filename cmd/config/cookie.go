package config

import (
	"errors"
	"io/fs"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/cmd/conf"
)

// completeSecret uses RabbitMQ's cookie file as the cluster secret if none is set. It warns if the node needs a secret and has none.
func (s *Settings) completeSecret(from conf.Sources) error {
	defer s.warnOfUnusedCookieArgument()
	if s.Node.Secret != "" {
		return nil
	}
	file := filepath.Join(s.data.rabbitmqHome, ".erlang.cookie")
	if cookie := s.readCookie(file, from); cookie != "" {
		if !s.data.inImage { // RabbitMQ's packages create a different cookie on each machine
			s.warn("no cluster secret is set, so %s is used as the secret; the file must be the same on all nodes", file)
		}
		return s.row("secret").set(cookie, file, "secret")
	}
	if s.cookieArgumentApplies() { // after the file, which earlier releases used even with this argument
		return s.row("secret").set(s.erlang.cookie, s.erlang.cookieSource, "-setcookie")
	}
	if s.seeksOtherHosts() {
		s.warn("peer discovery is configured, but no cluster secret is set, so this node listens only on loopback and cannot reach nodes on other hosts; " +
			"give all nodes the same secret with WARREN_SECRET or WARREN_SECRET_FILE")
	}
	return nil
}

// readCookie returns the cookie, or "" if it does not apply. A cookie file never keeps a node from starting.
func (s *Settings) readCookie(file string, from conf.Sources) string {
	applies := s.cookieApplies()
	if !applies && !s.data.inImage { // the file belongs to a RabbitMQ on the same machine
		return ""
	}
	text, err := from.Read(file)
	cookie := strings.TrimSpace(string(text))
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case !applies:
		s.warn("%s is not used, because no peer discovery is configured; to make it the cluster secret, set WARREN_SECRET_FILE to this path", file)
	case err != nil:
		s.warn("cannot use the cookie file as the cluster secret: %v", err)
	case len(cookie) < security.MinSecretBytes:
		s.warn("%s is too short to be the cluster secret and is ignored; use at least %d bytes", file, security.MinSecretBytes)
	case s.lacksAddress():
		s.warn("%s is not used, because this machine has only loopback addresses", file)
	default:
		return cookie
	}
	return ""
}

// lacksAddress reports whether a secret would keep a standalone node from starting, because it has no address to advertise.
func (s *Settings) lacksAddress() bool {
	return s.Node.Expect == 1 && !s.isSet("gossip") && !s.isSet("advertise") && !s.hasNetwork()
}

// cookieArgumentApplies reports whether the value of -setcookie may become the secret. The rules are those of the cookie file, except that
// a node that may have peers on loopback never gains the secret.
func (s *Settings) cookieArgumentApplies() bool {
	return len(s.erlang.cookie) >= security.MinSecretBytes && s.cookieApplies() && !s.mayHaveLocalPeers() && !s.lacksAddress()
}

func (s *Settings) mayHaveLocalPeers() bool {
	return len(s.Node.Seeds) > 0 && !s.findsPods() && !s.seeksOtherHosts()
}

func (s *Settings) warnOfUnusedCookieArgument() {
	switch e := &s.erlang; {
	case e.cookie == "" || e.cookie == s.Node.Secret:
	case s.Node.Secret != "":
		s.warn("%s: -setcookie is ignored, because %s sets the cluster secret", e.cookieSource, s.row("secret").source)
	default:
		s.warn("%s: -setcookie is ignored; to form a cluster across hosts, set WARREN_SECRET to the same secret of at least %d bytes on all nodes",
			e.cookieSource, security.MinSecretBytes)
	}
}

// hasNetwork reports whether this machine has an address that other nodes can reach.
func hasNetwork() bool {
	addresses, err := net.InterfaceAddrs()
	return err == nil && slices.ContainsFunc(addresses, func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && network.IP.IsGlobalUnicast()
	})
}

// cookieApplies reports whether the cookie file may become the secret. Earlier releases ignored the file, and their nodes can form a
// cluster on loopback without a secret. A node of such a cluster must not gain a secret in an upgrade, or it would lose its peers.
func (s *Settings) cookieApplies() bool {
	l := &s.data
	newLayout := l.inImage && !l.pinned && s.Node.DataDir != l.warrenHome // no earlier image can have run with this data directory
	return s.findsPods() || s.seeksOtherHosts() || newLayout
}

// seeksOtherHosts reports whether the node has seeds, and nothing suggests that its cluster runs on loopback.
func (s *Settings) seeksOtherHosts() bool {
	c := &s.Node
	mayBeLocal := func(address string) bool {
		return security.RequireLoopback(address) == nil || strings.HasPrefix(address, "file:")
	}
	return len(c.Seeds) > 0 && !slices.ContainsFunc(c.Seeds, mayBeLocal) && !mayBeLocal(c.Gossip)
}
