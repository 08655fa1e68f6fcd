package auth

import (
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"
)

// IsLoopbackHost reports whether a host name or IP address is this machine's loopback interface.
func IsLoopbackHost(host string) bool {
	ip, err := netip.ParseAddr(host)
	return (err == nil && ip.Unmap().IsLoopback()) || strings.EqualFold(strings.TrimSuffix(host, "."), "localhost")
}

// IsCleartext reports whether requests to u cross the network without TLS.
func IsCleartext(u *url.URL) bool { return u.Scheme == "http" && !IsLoopbackHost(u.Hostname()) }

const (
	cleartextInterval = time.Hour // minimum time between warnings about one host
	cleartextHostsMax = 64
)

// WarnOfCleartext wraps the transport of an authentication backend. The wrapper logs a warning when a request crosses the network without
// TLS. It sees every request, so it also covers URLs that come from metadata discovery or from a redirect.
func WarnOfCleartext(next http.RoundTripper, logger *slog.Logger) http.RoundTripper {
	t := &cleartextTransport{next: next, logger: logger}
	t.warned.Max = cleartextHostsMax
	return t
}

type cleartextTransport struct {
	next   http.RoundTripper
	logger *slog.Logger
	warned Memory[string, struct{}] // by host
}

func (t *cleartextTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if IsCleartext(r.URL) {
		if _, warned := t.warned.Find(r.URL.Host); !warned {
			t.warned.Keep(r.URL.Host, struct{}{}, cleartextInterval, time.Time{})
			// The log omits the URL's query and user information, because they can contain passwords.
			t.logger.Warn("INSECURE: authentication request sent over plain HTTP, so an attacker on the network can read credentials and forge logins; use https",
				"address", "http://"+r.URL.Host+r.URL.Path, "redirected", r.Response != nil)
		}
	}
	return t.next.RoundTrip(r)
}
