package management

import (
	"slices"
	"strings"
)

// IsCalled tells whether a node is meant by a name: its own, or one that differs only in what
// one of both lacks, as rabbit@host differs from host.
func IsCalled(node, name string) bool {
	nodeUser, nodeHost, nodeAt := cutName(node)
	user, host, at := cutName(name)
	return node == name || ((nodeUser == user || !nodeAt || !at) && SameHost(nodeHost, host))
}

// cutName parts rabbit@host; a name without an @ is a host's.
func cutName(name string) (user, host string, at bool) {
	if user, host, at = strings.Cut(name, "@"); !at {
		return "", name, false
	}
	return user, host, true
}

// SameHost tells whether two names are one machine's, of which either may lack the domain.
func SameHost(a, b string) bool {
	shortA, domainA, _ := strings.Cut(a, ".")
	shortB, domainB, _ := strings.Cut(b, ".")
	return shortA != "" && strings.EqualFold(shortA, shortB) && (domainA == "" || domainB == "" || strings.EqualFold(domainA, domainB))
}

// resolveNode returns the only node that a name can refer to, or else the name unchanged.
func resolveNode(nodes []string, name string) string {
	matches := slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return !IsCalled(node, name) })
	if len(matches) == 1 {
		return matches[0]
	}
	return name
}
