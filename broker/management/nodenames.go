package management

import (
	"slices"
	"strings"
)

// MatchesNodeName reports whether name refers to node. Either may omit the domain or the part before "@", so "host" matches "rabbit@host".
func MatchesNodeName(node, name string) bool {
	nodeUser, nodeHost, nodeAt := cutName(node)
	user, host, at := cutName(name)
	samePrefix := nodeUser == user || !nodeAt || !at
	return node == name || (samePrefix && SameHost(nodeHost, host))
}

// cutName splits rabbit@host. A name without @ is a host name.
func cutName(name string) (user, host string, at bool) {
	if user, host, at = strings.Cut(name, "@"); !at {
		return "", name, false
	}
	return user, host, true
}

// SameHost reports whether two host names are equal. Either may omit the domain.
func SameHost(a, b string) bool {
	shortA, domainA, _ := strings.Cut(a, ".")
	shortB, domainB, _ := strings.Cut(b, ".")
	return shortA != "" && strings.EqualFold(shortA, shortB) && (domainA == "" || domainB == "" || strings.EqualFold(domainA, domainB))
}

// resolveNode returns the node that name refers to. If there is no unique match, it returns name unchanged.
func resolveNode(nodes []string, name string) string {
	matches := slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return !MatchesNodeName(node, name) })
	if len(matches) == 1 {
		return matches[0]
	}
	return name
}
