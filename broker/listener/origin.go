package listener

import (
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
)

// originAccess is the access granted to the web page that opens a WebSocket.
type originAccess int

const (
	originRefused originAccess = iota
	originAllowed
	originNotLoopback // allowed, but loopback-only users may not log in
)

// checkOrigin determines a request's access from its Origin and Host headers. Only browsers send an Origin header. The rules are stricter
// on a shared HTTP port, because the operator did not open that port for WebSocket clients.
func checkOrigin(allowList []string, origin, host string, sharedPort bool) originAccess {
	listed := slices.ContainsFunc(allowList, func(pattern string) bool { return matchOrigin(pattern, origin) })
	if origin == "" || listed || (!sharedPort && len(allowList) == 0) {
		return originAllowed
	}
	page, err := url.Parse(origin)
	switch {
	case !sharedPort || err != nil || page.Host == "":
		return originRefused
	case auth.IsLoopbackHost(page.Hostname()):
		return originAllowed
	case !strings.EqualFold(page.Host, host):
		return originRefused
	}
	// The origin matches the Host header, but that proves little for a DNS name: a hostile site can make its own name resolve to 127.0.0.1
	// (DNS rebinding). Admit loopback-only users only if the host is an IP address.
	if _, err := netip.ParseAddr(page.Hostname()); err != nil {
		return originNotLoopback
	}
	return originAllowed
}

func matchOrigin(pattern, origin string) bool {
	if base, anyPort := strings.CutSuffix(pattern, ":*"); anyPort {
		pattern = base
		if rest, ok := strings.CutSuffix(strings.TrimRight(origin, "0123456789"), ":"); ok {
			origin = rest
		}
	}
	return pattern == "*" || strings.EqualFold(pattern, origin)
}

// validateOrigin rejects an allow-list entry if it can never match an Origin header.
func validateOrigin(pattern string) error {
	if pattern == "*" || pattern == "null" || pattern == "file://" {
		return nil
	}
	base, anyPort := strings.CutSuffix(pattern, ":*")
	u, err := url.Parse(base)
	isOrigin := err == nil && u.Host != "" && strings.EqualFold(base, u.Scheme+"://"+u.Host)
	if !isOrigin || strings.Contains(base, "*") || (anyPort && u.Port() != "") {
		return fmt.Errorf("invalid origin %q: use scheme://host, scheme://host:port, scheme://host:* or *, without a path", pattern)
	}
	if suffix := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]; suffix != "" && strings.HasSuffix(base, suffix) {
		return fmt.Errorf("invalid origin %q: browsers omit the default port, so use %s", pattern, strings.TrimSuffix(base, suffix))
	}
	return nil
}
