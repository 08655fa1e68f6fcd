package bench

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/warrenmq/warren/broker/amqpclient"
)

// endpoint is a parsed AMQP URL.
type endpoint struct{ uri amqpclient.URI }

// parseEndpoint parses amqp[s]://user:password@host:port/vhost?parameters. Its errors never quote the password.
func parseEndpoint(raw string) (endpoint, error) {
	uri, err := amqpclient.ParseClientURI(raw, "", false)
	switch {
	case err != nil:
		return endpoint{}, err
	case uri.Local():
		return endpoint{}, errors.New("no host; use amqp://user:password@host:port/vhost")
	case strings.Contains(uri.Address(), ","):
		return endpoint{}, errors.New("several hosts in one URL; repeat the entire URL for each host")
	case uri.User() == "" && !uri.HasPassword():
		uri = uri.WithCredentials("guest", "guest")
	}
	return endpoint{uri}, nil
}

// String returns the URL without the password.
func (e endpoint) String() string {
	if e.uri.Ambiguous() {
		return e.uri.String()
	}
	scheme := "amqp"
	if e.uri.Secure() {
		scheme = "amqps"
	}
	return fmt.Sprintf("%s://%s@%s/%s", scheme, url.User(e.uri.User()), e.uri.Address(), url.PathEscape(e.uri.VHost()))
}
