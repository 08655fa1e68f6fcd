package bench

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
)

// endpoint is a parsed AMQP URL.
type endpoint struct {
	tls            bool
	host, port     string
	user, password string
	vhost          string
}

// parseEndpoint parses amqp[s]://user:password@host:port/vhost. Its errors never quote the URL, because any part of a malformed URL may
// belong to the password.
func parseEndpoint(raw string) (endpoint, error) {
	const form = "use amqp://user:password@host:port/vhost or amqps://..., and percent-encode special characters"
	u, err := url.Parse(raw)
	switch {
	case err != nil, u.Opaque != "", strings.Contains(u.EscapedPath(), "@"): // an @ in the path suggests that the password has an unescaped slash
		return endpoint{}, errors.New("cannot parse it; " + form)
	case u.Scheme != "amqp" && u.Scheme != "amqps":
		return endpoint{}, errors.New("unknown scheme; " + form)
	case u.Hostname() == "":
		return endpoint{}, errors.New("no host; " + form)
	case strings.Contains(u.Host, ","):
		return endpoint{}, errors.New("several hosts in one URL; repeat the entire URL for each host")
	case u.RawQuery != "" || u.Fragment != "":
		return endpoint{}, errors.New("query parameters and fragments are not supported; " + form)
	}
	e := endpoint{tls: u.Scheme == "amqps", host: u.Hostname(), port: "5672", user: "guest", password: "guest"}
	if e.tls {
		e.port = "5671"
	}
	e.port = cmp.Or(u.Port(), e.port)
	if port, err := strconv.ParseUint(e.port, 10, 16); err != nil || port == 0 {
		return endpoint{}, errors.New("port out of range; use 1 to 65535")
	}
	if u.User != nil {
		e.user = u.User.Username()
		e.password, _ = u.User.Password()
	}
	e.vhost = cmp.Or(strings.TrimPrefix(u.Path, "/"), "/")
	if len(e.vhost) > shortStringMax {
		return endpoint{}, fmt.Errorf("virtual host name of %d bytes; use at most %d", len(e.vhost), shortStringMax)
	}
	return e, nil
}

func (e endpoint) address() string { return net.JoinHostPort(e.host, e.port) }

// String returns the URL without the password.
func (e endpoint) String() string {
	scheme := "amqp"
	if e.tls {
		scheme = "amqps"
	}
	return fmt.Sprintf("%s://%s@%s/%s", scheme, url.User(e.user), e.address(), url.PathEscape(e.vhost))
}
